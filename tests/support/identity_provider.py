"""A real OpenID Connect provider, and a person who signs in to it."""

import json
import ssl
import subprocess
import urllib.request
from contextlib import suppress
from pathlib import Path

from support.browser import npm_file
from support.kubernetes.commands import issue_certificate
from support.nodes import free_ports
from support.operate import eventually
from support.tools import require

PACKAGE = "oidc-provider@9.18.0"
CLIENT_SECRET = "s+cret/%41"


class IdentityProvider:
    """It runs at `localhost`, which for a browser is another site than the nodes at 127.0.0.1."""

    def __init__(self, directory, redirect_uris):
        [self.port] = free_ports(1)
        self.url, self.ca = f"https://localhost:{self.port}", directory / "ca.crt"
        issue_certificate(directory, "DNS:localhost", "IP:127.0.0.1")
        library = npm_file(PACKAGE, "lib/index.js")
        self.command = [require("node"), Path(__file__).with_suffix(".mjs"), library, str(self.port), directory, ",".join(redirect_uris)]

    def __enter__(self):
        self.process = subprocess.Popen(self.command)

        def is_listening():
            assert self.process.poll() is None
            with suppress(OSError):
                return self.set()

        eventually(is_listening)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def set(self, **behavior):
        """Replaces the previous behavior.

        `rotate` replaces the signing key, `revoke` ends all grants, `down` drops connections, `claims` and `discovery`
        override members of ID tokens and of the discovery document, and `redirect` redirects token requests.
        """
        context = ssl.create_default_context(cafile=self.ca)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        with urllib.request.urlopen(f"https://127.0.0.1:{self.port}/test", json.dumps(behavior).encode(), 30, context=context):
            return True


def authenticate(page, user):
    """Completes the provider's login and consent pages. `user` is a name, followed by the groups."""
    page.locator("[name=login]").fill(user)
    page.locator("[name=password]").fill("any")
    page.get_by_role("button", name="Sign-in").click()
    page.get_by_role("button", name="Continue").click()
