"""Prints its arguments, and exits with 7."""

import sys

print("arguments:", *sys.argv[1:])
sys.exit(7)
