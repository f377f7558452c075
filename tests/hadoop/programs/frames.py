"""Writes and reads a table with pandas over WebHDFS: `python frames.py URL TOKEN CA_FILE`."""

import sys

import pandas

url, token, authority = sys.argv[1:]
options = {"token": token, "use_https": True, "session_verify": authority}
for rows in (3, 700_000):
    frame = pandas.DataFrame({"day": range(rows), "place": "Zürich"})
    frame.to_csv(url, index=False, storage_options=options)
    assert pandas.read_csv(url, storage_options=options).equals(frame)
print(len(pandas.read_csv(url, storage_options=options)))
