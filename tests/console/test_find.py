"""Searching messages and records, and deleting or redriving a chosen message."""

import json
from urllib.parse import urlencode

import pytest
from support.aws import eventually, receive_all
from support.guarded import User, fresh, may, may_not
from support.keys import client
from support.shop import admin, dead_letters, send, signed_in
from support.troubles import SCRIPT


@pytest.fixture(scope="module")
def sqs(shop):
    return client(shop, "sqs")


@pytest.fixture(scope="module")
def haystack(sqs):
    bodies = [json.dumps({"order": {"id": n}, "customer": "Zoë" if n == 77 else "Ann", "pad": "x" * 2_000}) for n in range(250)]
    send(sqs, sqs.create_queue(QueueName="haystack")["QueueUrl"], [*bodies, SCRIPT])
    return "/queues/haystack"


def results(visitor, state="Search complete."):
    visitor.page.get_by_text(state).wait_for()
    return visitor.page.locator("#scan-matches a").all_inner_texts()


def peek(node, name):
    return admin(node, "queues/peek", name=name, count=100)[1]["messages"]


def selector(message):
    return "{partition}:{position}:{message_id}".format(**message)


def test_search_by_keyboard_consumes_nothing(shop, haystack, visit):
    visitor = signed_in(visit(shop))
    visitor.go(haystack)
    visitor.page.get_by_label("Text or value").focus()
    visitor.page.keyboard.type("77")
    visitor.page.keyboard.press("Tab")
    visitor.page.keyboard.type("order.id\n")
    assert len(results(visitor)) == 1 and "1 match in 251 messages" in visitor.text()
    assert visitor.barriers() == []
    visitor.page.keyboard.type("j\n")
    assert '"id": 77' in visitor.page.locator("pre").inner_text()
    assert {message["receive_count"] for message in peek(shop, "haystack")} == {0}
    for text, expected in [("ZOË", "Zo\\u00eb"), (SCRIPT, SCRIPT)]:
        visitor.go(f"{haystack}/search?{urlencode({'q': text})}")
        (found,) = results(visitor)
        assert expected in found
    visitor.go(f"{haystack}/search?q=1&field=a..b")
    assert "Invalid JSON field" in visitor.page.get_by_role("alert").inner_text()
    assert visitor.page.get_by_label("JSON field").input_value() == "a..b"


def test_search_pauses_at_its_limits_and_can_be_cancelled(shop, haystack, visit):
    visitor = signed_in(visit(shop))
    page = visitor.page
    visitor.go(f"{haystack}/search?q=nothing&limit=30")
    assert results(visitor, "Paused at the scan limit.") == [] and "30 of about 251" in visitor.text()
    visitor.go(f"{haystack}/search?q=order")
    assert len(results(visitor, "Paused after")) == 100
    # Both clicks happen in one task, so the request is still in flight at the second.
    page.evaluate("for (const id of ['scan-next', 'scan-cancel']) document.getElementById(id).click()")
    assert len(results(visitor, "Search cancelled.")) == 100
    page.keyboard.press("Enter")
    assert len(results(visitor, "Paused after")) == 200
    page.keyboard.press("Enter")
    found = results(visitor)
    assert len(found) == len(set(found)) == 250


def test_records_and_topic_messages_are_searched(shop, visit):
    visitor = signed_in(visit(shop))
    visitor.go("/streams/clicks/search?field=user")
    assert len(results(visitor)) == 40 and "41 records" in visitor.text()
    visitor.page.get_by_role("link", name='"id": 33').click()
    assert '"id": 33' in visitor.page.locator(".record").first.inner_text()
    for field in ("order", "Message.order"):
        visitor.go(f"/queues/billing/search?q=2&field={field}")
        assert len(results(visitor)) == 1


def test_a_message_is_removed_from_the_middle_of_a_fifo_group(shop, sqs, visit):
    name, bodies = f"{fresh()}.fifo", [f"m{n:02}" for n in range(13)]
    source, dead = dead_letters(sqs, name, bodies)
    other = sqs.create_queue(QueueName=f"other-{name}", Attributes={"FifoQueue": "true"})["QueueUrl"]
    visitor = signed_in(visit(shop))
    visitor.may_be_refused, page = True, visitor.page

    def open_message(body):
        visitor.go(f"/queues/dead-{name}/search?q={body}")
        page.get_by_role("link", name=body).click()

    def redrive(destination):
        page.get_by_label("Destination queue").fill(destination)
        page.get_by_role("button", name="Redrive", exact=True).click()

    open_message("m11")
    redrive("")
    assert "1 message was redriven." in visitor.text()
    open_message("m07")
    for destination, error in [("absent", "does not exist"), ("billing", "same type")]:
        redrive(destination)
        assert error in page.get_by_role("alert").inner_text()
        assert page.get_by_label("Destination queue").input_value() == destination
    redrive(f"other-{name}")
    open_message("m03")
    page.get_by_text("Delete message").click()
    page.get_by_role("button", name="Delete permanently").click()
    assert "1 message was deleted." in visitor.text()
    assert {message["receive_count"] for message in peek(shop, f"dead-{name}")} == {1}
    for url, expected in [(source, ["m11"]), (other, ["m07"]), (dead, sorted(set(bodies) - {"m03", "m07", "m11"}))]:
        assert [message["Body"] for message in receive_all(sqs, url, len(expected))] == expected


def test_stale_selections_remove_nothing(shop, sqs):
    name = fresh()
    url = sqs.create_queue(QueueName=name)["QueueUrl"]
    send(sqs, url, ["a"])
    (message,) = peek(shop, name)
    missing = (200, {"removed": 0, "missing": 1})
    assert admin(shop, "queues/delete-messages", name=name, messages=[selector(message | {"message_id": "other"})]) == missing
    receive_all(sqs, url, 1, delete=False)
    assert admin(shop, "queues/delete-messages", name=name, messages=[selector(message)]) == missing


def test_permissions_are_those_of_the_api(shop, sqs, visit):
    name = fresh()
    dead_letters(sqs, name, ["original"])
    user = User(shop, may("levada:*", "sqs:SendMessage"))
    visitor = signed_in(visit(shop), user.key)
    visitor.may_be_refused, page = True, visitor.page
    visitor.go(f"/queues/dead-{name}/search?q=original")
    page.get_by_role("link", name="original").click()
    page.get_by_text("Edit before redriving").click()
    page.locator("textarea").fill("edited")
    page.get_by_role("button", name="Redrive edited message").click()
    assert "sqs:receivemessage" in page.get_by_role("alert").inner_text()
    assert page.locator("textarea").input_value() == "edited"
    assert visitor.go("/streams/clicks/search?q=user").status == 403

    request = {"name": f"dead-{name}", "messages": [selector(peek(shop, f"dead-{name}")[0])]}
    user.grant(may("sqs:*"), may_not("sqs:SendMessage"))
    assert admin(shop, "queues/redrive-messages", user.key, **request)[0] == 403
    assert peek(shop, name) == []
    assert admin(shop, "queues/delete-messages", user.key, **request)[1]["removed"] == 1
    user.grant(may_not("levada:queues/peek"))
    assert visitor.go(f"/queues/{name}/search?q=a").status == 403

    def audited(*words):
        return any(all(word in line for word in words) for line in (shop.directory / "audit").read_text().splitlines())

    eventually(lambda: audited("queues/delete-messages", user.name, "AccessDenied"))
    eventually(lambda: audited("queues/redrive-messages", user.name, "AccessDenied"))
