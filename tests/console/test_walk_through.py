"""The console guide's first example, on a node that is started as the guide says, using only the keyboard."""

import os
import re
import subprocess

import pytest
from support.aws import eventually
from support.console import MARKUP, ConsolePage
from support.nodes import ROOT, Node, binary, free_ports


@pytest.fixture
def laptop(tmp_path):
    (options,) = re.findall(r"^levada (serve.*)$", (ROOT / "docs/guides/console.md").read_text(), re.MULTILINE)
    (port,) = free_ports(1)
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("LEVADA_", "AWS_"))}
    with subprocess.Popen([binary(), *options.split(), "--port", str(port)], cwd=tmp_path, env=environment) as process:
        try:
            node = Node(tmp_path, port)
            eventually(lambda: node.status("/health/ready") == 200, timeout_s=120)
            yield node
        finally:
            process.kill()


def test_publishing_to_an_email_subscriber_by_keyboard(laptop, visit):
    page = visit(laptop).page
    console, keys = ConsolePage(page, laptop.endpoint), page.keyboard

    def tab_to(locator):
        element = locator.element_handle()
        for _ in range(60):
            if element.evaluate("element => element === document.activeElement"):
                return
            keys.press("Tab")
        pytest.fail(f"Tab does not reach {locator}")

    def choose(role, name):
        tab_to(page.get_by_role(role, name=name).first)
        with page.expect_navigation():
            keys.press("Enter")

    def enter(label, text):
        tab_to(console.field(label))
        keys.type(text)

    def read_email(subject):
        choose("link", "open the outbox")
        eventually(lambda: page.reload() and subject in console.text())
        keys.press("j")
        choose("link", subject)

    console.go()
    choose("link", "Topics")
    choose("link", "Create topic")
    enter("Name", "news")
    choose("button", "Create topic")
    choose("link", "Create subscription")
    enter("Protocol", "E")
    enter("Email address", "user@example.com")
    choose("button", "Create subscription")
    assert "pending confirmation" in console.text()
    read_email("Subscription Confirmation")
    assert f"{laptop.endpoint}/?Action=ConfirmSubscription" in console.text()
    choose("button", "Confirm the subscription")
    assert "pending confirmation" not in console.text()
    choose("link", "Publish message")
    enter("Subject", "First edition")
    tab_to(console.field("Message body"))
    keys.insert_text(MARKUP)
    choose("button", "Publish message")
    read_email("First edition")
    assert page.locator("pre").inner_text().startswith(MARKUP)
