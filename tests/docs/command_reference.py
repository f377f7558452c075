#!/usr/bin/env python3
"""Writes docs/reference/commands/ from the help of a binary, and lists the pages in docs/SUMMARY.md.

A page may end with hand-written notes, which begin with the line `NOTES_MARKER`. They are kept as they are.
"""

import argparse
import pathlib
import re
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGES = ROOT / "docs" / "reference" / "commands"
SUMMARY = ROOT / "docs" / "SUMMARY.md"
BEGIN, END = "<!-- begin of the generated list of commands -->", "<!-- end of the generated list of commands -->"
NOTES_MARKER = "<!-- The rest of this page is written by hand. You can edit it: the generator keeps it. -->"


def generate(synod: str) -> dict[pathlib.Path, str]:
    """Returns the text that each file should have."""
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([synod, "manual", "--markdown", directory], check=True)
        files = {PAGES / page.name: page.read_text() for page in pathlib.Path(directory).iterdir()}
    files = {page: with_notes(text, page.read_text() if page.exists() else "") for page, text in files.items()}
    if SUMMARY.exists():
        files[SUMMARY] = with_list(SUMMARY.read_text(), files[PAGES / "README.md"])
    return files


def with_notes(generated: str, current: str) -> str:
    """Appends the hand-written notes of the current page, if it has any, to the generated text."""
    _, marker, notes = current.partition(NOTES_MARKER)
    return f"{generated}\n{marker}{notes}" if marker else generated


def with_list(summary: str, index: str) -> str:
    """Replaces the lines between the markers by the pages of the index, in its order."""
    before, _, rest = summary.partition(BEGIN)
    _, found, after = rest.partition(END)
    if not found:
        raise ValueError(f"{SUMMARY} lacks the place of the commands: add the lines\n{BEGIN}\n{END}")
    names = re.findall(r"^- \[`([\w-]+)`\]", index, re.MULTILINE)
    lines = "".join(f"  - [synod {name}](reference/commands/{name}.md)\n" for name in names)
    return f"{before}{BEGIN}\n\n- [Commands](reference/commands/README.md)\n{lines}\n{END}{after}"


def stale(files: dict[pathlib.Path, str]) -> list[pathlib.Path]:
    """Returns the files that differ, are missing, or describe a command that no longer exists."""
    return sorted(file for file in {*files, *PAGES.glob("*")}
                  if files.get(file) != (file.read_text() if file.exists() else None))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("synod", help="the binary, such as target/debug/synod")
    files = generate(parser.parse_args().synod)
    PAGES.mkdir(exist_ok=True)
    for file in stale(files):
        if file in files:
            file.write_text(files[file])
        else:
            file.unlink()
        print(file.relative_to(ROOT))


if __name__ == "__main__":
    main()
