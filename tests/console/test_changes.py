"""What people do by the console, and that nobody does it for them."""

import http.client
import json
import re
import uuid

import pytest
from support.aws import sqs_client
from support.nodes import Node, free_ports
from support.troubles import arn


@pytest.fixture
def dead(node):
    """A queue of three dead letters, and the queue that they came from."""
    sqs, name = sqs_client(node.endpoint), f"q-{uuid.uuid4().hex[:8]}"
    letters = sqs.create_queue(QueueName=f"{name}-dead")["QueueUrl"]
    redrive = json.dumps({"deadLetterTargetArn": arn(f"{name}-dead"), "maxReceiveCount": 1})
    source = sqs.create_queue(QueueName=name, Attributes={"RedrivePolicy": redrive})["QueueUrl"]
    for body in ('{"price": 12.50}', "second", "third"):
        sqs.send_message(QueueUrl=source, MessageBody=body)
    while waiting(sqs, letters) < 3:
        sqs.receive_message(QueueUrl=source, MaxNumberOfMessages=10, VisibilityTimeout=0)
    return sqs, name, source, letters


def waiting(sqs, url):
    """How many messages can be received."""
    name = "ApproximateNumberOfMessages"
    return int(sqs.get_queue_attributes(QueueUrl=url, AttributeNames=[name])["Attributes"][name])


def bodies(sqs, url):
    """What is in a queue, taken out."""
    found = []
    while messages := sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10).get("Messages"):
        found += [message["Body"] for message in messages]
    return sorted(found)


def test_all_go_back_by_a_task(node, visit, dead):
    sqs, name, source, _ = dead
    visitor = visit(node)
    visitor.go(f"/dead-letters/{name}-dead")
    visitor.page.get_by_role("button", name="Redrive all").click()
    visitor.page.get_by_text("Last redrive started").wait_for(timeout=15_000)
    assert bodies(sqs, source) == ["second", "third", '{"price": 12.50}']


def test_one_goes_back_as_somebody_has_edited_it(node, visit, dead):
    sqs, name, source, letters = dead
    visitor = visit(node)
    visitor.go(f"/dead-letters/{name}-dead")
    visitor.page.locator("a.body", has_text="price").click()
    visitor.page.get_by_text("Edit before redriving").click()
    body = visitor.page.locator("textarea[name=body]")
    assert "12.50" in body.input_value()
    body.fill('{"price": 13}')
    visitor.page.get_by_role("button", name="Redrive edited message").click()
    assert "1 message was redriven." in visitor.text()
    assert (bodies(sqs, source), waiting(sqs, letters)) == (['{"price": 13}'], 2)


def test_chosen_ones_go_back(node, visit, dead):
    sqs, name, source, letters = dead
    visitor = visit(node)
    visitor.go(f"/dead-letters/{name}-dead")
    for body in ("second", "third"):
        visitor.page.get_by_label(f"Select {body}").check()
    visitor.page.get_by_role("button", name="Redrive selected").click()
    assert "2 messages were redriven." in visitor.text()
    assert (bodies(sqs, source), waiting(sqs, letters)) == (["second", "third"], 1)


def test_a_purge_wants_the_name(node, visit, dead):
    sqs, name, _, letters = dead
    visitor = visit(node)
    visitor.may_be_refused = True

    def purge(written):
        visitor.go(f"/queues/{name}-dead")
        visitor.page.get_by_role("link", name="Purge").click()
        visitor.page.get_by_label("to confirm").fill(written)
        visitor.page.get_by_role("button", name="Purge").click()

    purge(name)
    assert "Nothing was changed" in visitor.text()
    assert waiting(sqs, letters) == 3
    purge(f"{name}-dead")
    assert waiting(sqs, letters) == 0


def test_looking_takes_nothing(node, visit, dead):
    sqs, name, _, letters = dead
    visitor = visit(node)
    for _ in range(3):
        visitor.go(f"/dead-letters/{name}-dead")
        visitor.page.locator("a.body").first.click()
    received = sqs.receive_message(QueueUrl=letters, MaxNumberOfMessages=10, AttributeNames=["All"])["Messages"]
    assert len(received) == 3
    # Once by its consumer, and now.
    assert {message["Attributes"]["ApproximateReceiveCount"] for message in received} == {"2"}


def post(node, path, form, headers):
    """A form, sent by whatever."""
    connection = http.client.HTTPConnection(node.host, node.http_port, timeout=5)
    headers = {"Content-Type": "application/x-www-form-urlencoded"} | headers
    connection.request("POST", f"/console{path}", form, headers)
    answer = connection.getresponse()
    return answer.status, answer.read().decode()


def test_a_form_of_another_page_does_nothing(node, dead):
    sqs, name, _, letters = dead
    own = f"http://{node.host}:{node.http_port}"
    connection = http.client.HTTPConnection(node.host, node.http_port, timeout=5)
    connection.request("GET", f"/console/queues/{name}-dead?do=purge")
    answer = connection.getresponse()
    cookie = answer.getheader("Set-Cookie").split(";")[0]
    token = re.search(r'name="token" value="(\w+)"', answer.read().decode())[1]
    path, purge = f"/queues/{name}-dead", f"do=purge&name={name}-dead"
    for headers, form in [
        ({}, f"{purge}&token={token}"),
        ({"Origin": "http://evil.example", "Cookie": cookie}, f"{purge}&token={token}"),
        ({"Origin": own, "Sec-Fetch-Site": "cross-site", "Cookie": cookie}, f"{purge}&token={token}"),
        ({"Origin": own, "Cookie": cookie}, purge),
        ({"Origin": own, "Cookie": cookie}, f"{purge}&token={'0' * 32}"),
        ({"Origin": own}, f"{purge}&token={token}"),
    ]:
        assert post(node, path, form, headers)[0] == 403, headers
    assert waiting(sqs, letters) == 3
    assert post(node, path, f"{purge}&token={token}", {"Origin": own, "Cookie": cookie})[0] == 303
    assert waiting(sqs, letters) == 0


def test_it_only_shows_unless_changes_are_on(tmp_path, visit):
    (port,) = free_ports(1)
    node = Node(tmp_path, port).start()
    try:
        sqs_client(node.endpoint).create_queue(QueueName="calm")
        visitor = visit(node)
        visitor.go("/queues/calm")
        assert "read-only" in visitor.page.inner_text("footer")
        assert visitor.page.locator("main form[method=post]").count() == 0
        visitor.page.get_by_role("link", name="Send message").click()
        assert visitor.page.get_by_role("button", name="Send message").is_disabled()
        assert "--console-changes" in visitor.text()
        own = {"Origin": node.endpoint}
        connection = http.client.HTTPConnection(node.host, node.http_port, timeout=5)
        connection.request("GET", "/console")
        answer = connection.getresponse()
        own["Cookie"] = answer.getheader("Set-Cookie").split(";")[0]
        answer.read()
        status, said = post(node, "/queues/calm", "do=purge&name=calm", own)
        assert status == 403, said
    finally:
        node.stop()
