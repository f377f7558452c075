#!/usr/bin/env python3
"""Builds the manual as a site with mdbook, and checks its pages and links.

Every Markdown file of the repository is a page, at the same path as in the repository, so one relative link works in
both. Other files and folders that a page links to are copied into the site. Links to other sites are not followed.

Prints one line for each fault, and exits with 1 if there is any.
"""

import argparse
import html
import html.parser
import os
import pathlib
import posixpath
import re
import shutil
import subprocess
import sys
import urllib.parse
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
MDBOOK_VERSION = "0.5.2"
SUMMARY = "docs/SUMMARY.md"
UPGRADE_GUIDE = "docs/guides/upgrades.md"
# About a quarter of an hour of reading. Counted as `wc -w` does.
WORDS_MAX = 3500
# Guides describe today's product to its users. Each pattern comes with the place where its subject belongs.
NOT_IN_GUIDES = {
    r"\bcluster(?:'s)?\s+versions?\b|\bversion\s+of\s+the\s+cluster\b": UPGRADE_GUIDE,
    r"\b(?:older|earlier|previous|first|second)\s+releases?\b": UPGRADE_GUIDE,
    r"\btests/[\w./-]*\w": "docs/internals/",
}
LINK_TARGET = re.compile(r"(?<=\]\()[^)]+(?=\))")


class BuiltPage(html.parser.HTMLParser):
    """The anchors and links in the text of a page, without those of mdbook's navigation."""

    def __init__(self, file: pathlib.Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: list[str] = []
        # Text that was meant as a link, but that Markdown does not take for one.
        self.malformed_links: list[str] = []
        self.is_in_code = False
        self.feed(file.read_text().partition("<main>")[2].rpartition("</main>")[0])

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.is_in_code |= tag == "code"
        for name, value in attrs:
            if name == "id" and value:
                self.anchors.add(value)
            elif name in ("href", "src") and value:
                self.links.append(value)

    def handle_endtag(self, tag: str) -> None:
        self.is_in_code &= tag != "code"

    def handle_data(self, data: str) -> None:
        if not self.is_in_code:
            self.malformed_links += LINK_TARGET.findall(data)


def mdbook() -> pathlib.Path:
    """Installs the pinned mdbook below the target directory, unless it is there already."""
    prefix = TARGET / f"mdbook-{MDBOOK_VERSION}"
    program = prefix / "bin" / "mdbook"
    if not program.exists():
        shutil.rmtree(prefix, ignore_errors=True)
        if shutil.which("micromamba"):
            install = ["micromamba", "create", "--quiet", "--yes", "--prefix", str(prefix), "--channel", "conda-forge",
                       f"mdbook={MDBOOK_VERSION}"]
        else:
            install = ["cargo", "install", "--quiet", "--locked", "--root", str(prefix), f"mdbook@{MDBOOK_VERSION}"]
        subprocess.run(install, stdin=subprocess.DEVNULL, check=True)
    return program


def repository_files() -> set[str]:
    """The files that Git tracks or would add, relative to the root."""
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
                                     cwd=ROOT, text=True)
    return {name for name in listed.split("\0") if (ROOT / name).is_file()}


def resolve(page: str, path: str) -> str:
    """Turns the path of a link on `page` into one that is relative to the root."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), urllib.parse.unquote(path))) if path else page


def built_name(page: str) -> str:
    return page.removesuffix(".md") + ".html"


def copy(name: str, directory: pathlib.Path) -> None:
    (directory / name).parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(ROOT / name, directory / name)


def text_faults(page: str) -> Iterator[str]:
    text = (ROOT / page).read_text()
    if (words := len(text.split())) > WORDS_MAX:
        yield f"{page}: has {words} words, more than {WORDS_MAX}: split it by topic"
    if page.startswith("docs/guides/") and page != UPGRADE_GUIDE:
        for pattern, place in NOT_IN_GUIDES.items():
            for found in re.finditer(pattern, text, re.IGNORECASE):
                line = text.count("\n", 0, found.start()) + 1
                yield f"{page}:{line}: mentions \"{' '.join(found[0].split())}\": that belongs in {place}"


def build(place: pathlib.Path, summary: str, pages: set[str]) -> list[str]:
    """Builds the site in `place / "html"`. Returns mdbook's warnings, such as of text that it takes for a tag."""
    shutil.rmtree(place / "source", ignore_errors=True)
    for page in pages:
        copy(page, place / "source")
    (place / "source" / "SUMMARY.md").write_text(summary)
    shutil.copyfile(ROOT / "docs" / "book.toml", place / "book.toml")
    result = subprocess.run([mdbook(), "build", place], env={**os.environ, "MDBOOK_LOG": "warn"},
                            stderr=subprocess.PIPE, text=True)
    if result.returncode:
        sys.exit(f"mdbook failed:\n{result.stderr}")
    return [f"mdbook: {line.strip()}" for line in result.stderr.splitlines() if line.strip()]


def publish(target: str, files: set[str], site: pathlib.Path) -> bool:
    """Copies a file into the site, or a folder with a list of its files. Returns whether the repository has it."""
    if target == built_name(SUMMARY):
        # mdbook builds no page from the summary, but has the same list in a file of its own.
        (site / target).write_text('<!DOCTYPE html><meta http-equiv="refresh" content="0; url=../toc.html">')
        return (site / "toc.html").exists()
    if target in files:
        copy(target, site)
        return True
    items = []
    for name in sorted(name for name in files if name.startswith(f"{target}/")):
        copy(name, site)
        label = name.removeprefix(f"{target}/")
        address = urllib.parse.quote(built_name(label) if name.endswith(".md") else label)
        items.append(f'<li><a href="{address}">{html.escape(label)}</a></li>')
    if items:
        title = html.escape(target)
        (site / target / "index.html").write_text(
            f'<!DOCTYPE html><meta charset="utf-8"><title>{title}</title><h1>{title}</h1><ul>{"".join(items)}</ul>')
    return bool(items)


def link_faults(pages: set[str], files: set[str], site: pathlib.Path) -> Iterator[str]:
    """Follows every relative link of the built pages, and publishes the targets that are not pages."""
    built = {built_name(page): BuiltPage(site / built_name(page)) for page in pages}
    for page in sorted(pages):
        written = LINK_TARGET.findall((ROOT / page).read_text())
        for link in built[built_name(page)].malformed_links:
            yield f"{page}: the link to {link} is malformed"
        for link in built[built_name(page)].links:
            url = urllib.parse.urlsplit(link)
            if url.scheme or url.netloc:
                continue
            target = resolve(built_name(page), url.path)
            # mdbook turns `.md` into `.html`. A link that was written with `.html` would work only in the site.
            converted = url.path.endswith(".html") and link not in written
            shown = link.replace(".html", ".md", 1) if converted else link
            if target in built and (converted or not url.path):
                if url.fragment and urllib.parse.unquote(url.fragment) not in built[target].anchors:
                    yield f"{page}: links to {shown}, but that page has no such heading"
            elif not publish(target, files, site):
                yield f"{page}: links to {shown}, which is not in the repository or not in the site"


def check(place: pathlib.Path) -> list[str]:
    files = repository_files()
    pages = {name for name in files if name.endswith(".md")} - {SUMMARY}
    summary = LINK_TARGET.sub(lambda link: resolve(SUMMARY, link[0]), (ROOT / SUMMARY).read_text())
    listed = set(LINK_TARGET.findall(summary))
    faults = [f"{page}: is not in {SUMMARY}" for page in sorted(pages - listed)]
    faults += [fault for page in sorted(pages) for fault in text_faults(page)]
    if absent := listed - pages:
        return faults + [f"{SUMMARY}: lists {page}, which does not exist" for page in sorted(absent)]
    faults += build(place, summary, listed)
    return faults + list(link_faults(listed, files, place / "html"))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--directory", type=pathlib.Path, default=TARGET / "site",
                        help="where to build; its folders `source` and `html` are replaced (default: %(default)s)")
    place = parser.parse_args().directory
    faults = check(place)
    print("\n".join(faults) or f"The site is at {place / 'html' / 'index.html'}")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
