"""Commits over keys, znodes, files and messages in a Synod cluster. docs/guides/python.md is the guide."""

from synod._client import Client, Committed, KeyValue, Transaction
from synod._commit import Commit, Key
from synod._errors import AlreadyCommitted, ConditionFailed, Error, Refused, Unavailable, Unknown

__all__ = ["AlreadyCommitted", "Client", "Commit", "Committed", "ConditionFailed", "Error", "Key", "KeyValue",
           "Refused", "Transaction", "Unavailable", "Unknown"]
