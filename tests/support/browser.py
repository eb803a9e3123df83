"""The machine's Chromium, and pages that fail a test for what a person would not see: errors of scripts, and requests elsewhere."""

import contextlib
import fcntl
import os
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlsplit

from support.network import online
from support.tools import require

NAMES = ("chromium", "chromium-browser", "google-chrome")
# Finds what people cannot use who do not see, or not well.
AXE = "axe-core@4.14.2"
DESKTOP, PHONE = (1280, 800), (400, 800)


def npm_script(package, path):
    """The text of a file of a package."""
    return npm_file(package, path).read_text()


def npm_file(package, path):
    """A file of a package, fetched once by npm into the environment of the tests."""
    place = Path(sys.prefix) / package.split("@")[0]
    script = place / "node_modules" / package.split("@")[0] / path
    place.mkdir(exist_ok=True)
    # Several pytest workers can need the same package at once.
    with open(place / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not script.exists():
            with online():
                subprocess.run(["npm", "install", "--silent", "--no-fund", "--prefix", str(place), package], check=True, timeout=120)
    return script


def axe():
    """The text of axe-core."""
    return npm_script(AXE, "axe.min.js")


@contextlib.contextmanager
def launched():
    """A browser without windows."""
    from playwright.sync_api import sync_playwright

    # Root has no sandbox; the pages are those of the test.
    options = ["--no-sandbox"] if os.getuid() == 0 else []
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=require(*NAMES), args=options)
        yield browser
        browser.close()


class Visitor:
    """Somebody with a browser, and what was wrong on the way."""

    def __init__(self, browser, endpoint, size=DESKTOP, **options):
        self.endpoint = endpoint
        self.context = browser.new_context(viewport={"width": size[0], "height": size[1]}, **options)
        self.page = self.context.new_page()
        self.wrong = []
        # Only what we say is answered by an error.
        self.may_be_refused = False
        self.page.on("pageerror", lambda error: self.wrong.append(f"error: {error}"))
        self.page.on("console", self._heard)
        self.page.on("dialog", lambda dialog: (self.wrong.append(f"dialog: {dialog.message}"), dialog.dismiss()))
        self.page.on("request", self._asked)

    def _heard(self, message):
        is_refusal = "Failed to load resource" in message.text or "ERR_" in message.text
        if message.type in ("error", "warning") and not (is_refusal and self.may_be_refused):
            self.wrong.append(f"{message.type}: {message.text}")

    def _asked(self, request):
        host = urlsplit(request.url).netloc
        if request.url.startswith("http") and host != urlsplit(self.endpoint).netloc:
            self.wrong.append(f"asks {host}")

    def go(self, path=""):
        """Opens a page of the console."""
        return self.page.goto(f"{self.endpoint}/console{path}")

    def text(self):
        """What the page says."""
        return self.page.inner_text("main")

    def barriers(self):
        """What axe-core finds, in words."""
        # The console lets no script run that stands in a page: the test's comes by the debugger.
        self.page.evaluate(axe())
        found = self.page.evaluate("axe.run(document, { resultTypes: ['violations'] })")["violations"]
        return [f"{one['id']}: {one['help']}: {node['html'][:160]}" for one in found for node in one["nodes"]]

    def overflow(self):
        """By how many pixels the page is wider than the window."""
        return self.page.evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth")

    def leave(self):
        """Closes the browser's window; nothing may have been wrong."""
        self.context.close()
        assert not self.wrong, self.wrong
