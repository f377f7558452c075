"""Runs scripts one after the other in one JVM. Arguments: INPUT OUTPUTS SCRIPT..."""

import pathlib
import runpy
import sys

source, targets, *scripts = sys.argv[1:]
for script in scripts:
    sys.argv = [script, source, f"{targets}/{pathlib.Path(script).stem}"]
    runpy.run_path(script)
