"""The reference of the commands is that of the binary."""

import pytest

from tests.docs.command_reference import NOTES_MARKER, PAGES, generate, stale, with_notes
from tests.harness.checks import expect


@pytest.mark.smoke
@pytest.mark.parametrize("build", ["default", pytest.param("compute", marks=pytest.mark.engine)])
def test_reference_is_current(synod: str, build: str) -> None:
    """Builds with and without the engine have the same help, so the same pages describe both."""
    names = [file.name for file in stale(generate(synod))]
    expect(not names, f"{names} differ from the help of the {build} build: run `just reference`")


@pytest.mark.smoke
def test_every_command_is_in_one_group(synod: str) -> None:
    """The index has the groups of `synod --help`, and every command has a page whether it is in a group or not."""
    files = generate(synod)
    index = files.pop(PAGES / "README.md")
    wrong = [file.stem for file in files if file.parent == PAGES and index.count(f"]({file.name})") != 1]
    expect(not wrong, f"list each of {wrong} once in crates/app/synod/src/groups.rs")


@pytest.mark.smoke
def test_notes_survive_a_change_of_the_help() -> None:
    notes = f"\n{NOTES_MARKER}\n\n## Notes\n\nA limit.\n"
    page = with_notes("New help.\n", f"Old help.\n{notes}")
    expect(page == f"New help.\n{notes}", f"the page is {page!r}")
    expect(with_notes("New help.\n", page) == page, "generating the page again changes it")


@pytest.mark.smoke
def test_text_without_the_marker_is_replaced() -> None:
    page = with_notes("New help.\n", "Old help.\n\n## Notes\n\nA limit.\n")
    expect(page == "New help.\n", f"the page is {page!r}")
