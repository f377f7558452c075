"""Commits over keys, znodes, files, messages and items in a Synod cluster. docs/guides/python.md is the guide."""

from synod._client import Client, Committed, KeyValue, Transaction
from synod._commit import Commit, Key
from synod._consumer import Message, consume
from synod._errors import AlreadyCommitted, ConditionFailed, Error, Refused, Unavailable, Unknown
from synod._items import Item

__all__ = ["AlreadyCommitted", "Client", "Commit", "Committed", "ConditionFailed", "Error", "Item", "Key",
           "KeyValue", "Message", "Refused", "Transaction", "Unavailable", "Unknown", "consume"]
