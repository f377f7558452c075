"""Prints the sorted answers to a DNS query, or its response code if there are none: resolve.py PORT NAME TYPE."""

import sys

import dns.message
import dns.query
import dns.rcode

port, name, kind = sys.argv[1:]
response = dns.query.udp(dns.message.make_query(name, kind), "127.0.0.1", port=int(port), timeout=5)
lines = sorted(str(record) for records in response.answer for record in records)
print("\n".join(lines) or dns.rcode.to_text(response.rcode()))
