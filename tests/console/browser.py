"""Chromium, driven by Playwright, and what every page of the console must satisfy in it."""

import contextlib
import functools
import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterator
from typing import Any

from tests.harness.checks import TIMEOUT_SECONDS, expect, need
from tests.harness.cluster import CLIENT_PORT, Cluster
from tests.harness.installs import npm_packages, python_module
from tests.harness.paths import INSTALLS, TESTS

BUILD, SOURCES = INSTALLS / "console", TESTS / "console" / "programs"
PICTURES = BUILD / "screenshots"
PHONE, DESKTOP = {"width": 360, "height": 740}, {"width": 1440, "height": 900}
# The narrowest window that has the menu beside the content.
NARROW = {"width": 960, "height": 900}
# Waits until the page has reacted to the window's size, and returns what is wider than its place.
TOO_WIDE = """async () => {
  await new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));
  return [...document.querySelectorAll("html, section, .table")].filter((it) => it.scrollWidth > it.clientWidth + 1)
    .map((it) => it.id || it.ariaLabel || it.tagName);
}"""
# Chromium must not call its makers, or look up any name.
FLAGS = ["--disable-background-networking", "--disable-component-update", "--disable-quic",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*"]


def library(name: str) -> Any:
    return python_module(BUILD / "python", SOURCES / "requirements.txt", name)


@functools.cache
def axe() -> str:
    return (npm_packages(BUILD / "javascript", SOURCES) / "axe-core" / "axe.min.js").read_text()


class Tab:
    """A page of the browser, which notes errors of scripts, dialogs, and requests to other servers."""

    def __init__(self, page: Any, cluster: Cluster, is_full: bool) -> None:
        self.page, self.cluster, self.is_full = page, cluster, is_full
        self.faults: list[str] = []
        self.requests: list[str] = []
        page.set_default_timeout(TIMEOUT_SECONDS / 3 * 1000)
        page.on("pageerror", lambda error: self.faults.append(f"script: {error}"))
        page.on("dialog", lambda dialog: self.faults.append(f"dialog: {dialog.message}"))
        page.on("console", lambda line: self.faults.append(line.text) if "Security Policy" in line.text else None)
        page.on("request", lambda request: self.requests.append(request.url))

    def origin(self, node: str, port: int = CLIENT_PORT) -> str:
        return f"{'https' if self.cluster.tls else 'http'}://{self.cluster.host(node)}:{port}"

    def open(self, path: str, node: str = "n1", status: int = 200, port: int = CLIENT_PORT) -> None:
        response = self.page.goto(self.origin(node, port) + path)
        expect(response.status == status, f"{path[:200]} has the status {response.status}: {self.text()[:500]}")

    def follow(self, name: str) -> None:
        """Follows the first link of the content that has this text."""
        with self.page.expect_navigation():
            self.page.locator("main").get_by_role("link", name=name, exact=True).first.click()

    def text(self, selector: str = "body") -> str:
        return str(self.page.locator(selector).first.inner_text())

    def shows(self, *texts: str) -> None:
        shown = self.text()
        for text in texts:
            expect(text in shown, f"{self.page.url[:200]} lacks {text[:200]!r}: {shown[:2000]}")

    def column(self, section: str, number: int = 1) -> list[str]:
        return list(self.page.locator(f"#{section} tbody tr:visible td:nth-child({number})").all_inner_texts())

    def log_in(self, user: tuple[str, str]) -> None:
        self.page.get_by_label("Name").fill(user[0])
        self.page.get_by_label("Password").fill(user[1])
        with self.page.expect_navigation():
            self.page.keyboard.press("Enter")

    def commands(self, within: str = "main") -> list[str]:
        return list(self.page.locator(f"{within} .command code").all_text_contents())

    def run(self, line: str, password: str = "") -> subprocess.CompletedProcess[bytes]:
        """Runs a copied line in a shell, in an empty directory."""
        programs, empty = self.cluster.directory / "programs", self.cluster.directory / "empty"
        if not programs.exists():
            programs.mkdir()
            (programs / "synod").symlink_to(self.cluster.synod)
        shutil.rmtree(empty, ignore_errors=True)
        empty.mkdir()
        variables = {"PATH": f"{programs}:{os.environ['PATH']}"}
        if self.cluster.tls:
            variables["SYNOD_CACERT"] = str(self.cluster.directory / "ca.pem")
        if password:
            (programs / "password").write_text(password)
            variables["SYNOD_PASSWORD_FILE"] = str(programs / "password")
        # A watch does not end by itself.
        limit = ["timeout", "3"] if " watch " in line else []
        return subprocess.run([*limit, "bash", "-c", line], cwd=empty, env=variables, stdin=subprocess.DEVNULL,
                              capture_output=True, timeout=TIMEOUT_SECONDS)

    def check_commands(self, password: str = "") -> None:
        for line in set(self.commands()):
            ended = self.run(line, password)
            is_done = ended.returncode in (0, 1) or (ended.returncode == 124 and ended.stdout != b"")
            expect(is_done or b"synod-compute" in ended.stderr, f"`{line[:300]}`: {ended.returncode}, {ended.stderr!r}")

    def resize(self, size: dict[str, int]) -> None:
        """Nothing may stick out of the window or of its card."""
        self.page.set_viewport_size(size)
        too_wide = self.page.evaluate(TOO_WIDE)
        expect(not too_wide, f"on {self.page.url[:200]}, {too_wide} do not fit into {size['width']} pixels")

    def photograph(self, picture: pathlib.Path) -> None:
        """Checks only the layout, which is much faster than `check`."""
        for device, size in (("phone", PHONE), ("narrow", NARROW), ("desktop", DESKTOP)):
            self.resize(size)
            if self.is_full:
                self.page.screenshot(path=f"{picture}-{device}-light.png", full_page=True)

    def check(self, picture: pathlib.Path | None = None) -> None:
        """Checks the page on a desktop and a phone, in light and dark. Only the full size has all four pairs."""
        self.resize(NARROW)
        self.page.evaluate(axe())
        for device, size, own_scheme in (("desktop", DESKTOP, "light"), ("phone", PHONE, "dark")):
            self.resize(size)
            for scheme in ("light", "dark") if self.is_full else (own_scheme,):
                self.page.emulate_media(color_scheme=scheme)
                violations = self.page.evaluate("axe.run({rules: {'target-size': {enabled: true}}})")["violations"]
                found = [(it["id"], it["nodes"][0]["html"][:200]) for it in violations]
                expect(not found, f"axe-core finds on {self.page.url[:200]}, {device}, {scheme}: {found}")
                if picture and self.is_full:
                    self.page.screenshot(path=f"{picture}-{device}-{scheme}.png", full_page=True)
        self.resize(DESKTOP)
        self.page.emulate_media(color_scheme="light")
        origin = "/".join(self.page.url.split("/")[:2]) + "/127."
        self.faults += [f"request: {url}" for url in self.requests if not url.startswith(origin)]
        expect(not self.faults, f"{self.page.url[:200]}: {self.faults}")


@contextlib.contextmanager
def browser(cluster: Cluster, scale: float = 1) -> Iterator[Tab]:
    """Screenshots are only taken at the full size."""
    need("chromium")
    with library("playwright.sync_api").sync_playwright() as playwright:
        with playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS) as chromium:
            # The browser does not know the cluster's CA.
            context = chromium.new_context(viewport=DESKTOP, ignore_https_errors=True,
                                           permissions=["clipboard-read", "clipboard-write"])
            yield Tab(context.new_page(), cluster, is_full=scale >= 1)
