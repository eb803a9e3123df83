"""The topology page, and the checks that the overview shares with `levada doctor`."""

import json

from support.aws import eventually
from support.browser import PHONE
from support.guarded import KEYS, User, may
from support.keys import client
from support.operate import levada
from support.shop import admin, signed_in

FINDINGS = [
    "2 dead letters from billing",
    "1 dead letter from refunds",
    "function notify is not running and has a backlog of 3 asynchronous events",
    "function invoice is not running and has a backlog of 3 events from billing",
    "delivery stream archive cannot deliver to bucket absent",
    "alarm slow has been in the alarm state",
    "alarm slow cannot deliver to topic orders-gone",
]


def names(visitor):
    return set(visitor.page.locator(".vertex .title").all_text_contents())


def test_the_graph_shows_where_messages_are_stuck(shop, visit):
    visitor = signed_in(visit(shop))
    page = visitor.page
    visitor.go("/topology")
    failing = {title.split(":")[0] for title in page.locator(".edge.failing title").all_text_contents()}
    assert failing == {"orders → notify", "billing → invoice", "archive → absent", "slow → orders-gone"}
    assert visitor.barriers() == []
    page.get_by_label("Focus on a resource").press_sequentially("billing\n")
    page.wait_for_url("**focus=billing")
    assert names(visitor) == {"orders", "billing", "dead-billing", "invoice", "notify", "ann@example.com"}
    assert "3 waiting" in page.locator(".vertex.focus").text_content()
    page.set_viewport_size(dict(zip(("width", "height"), PHONE, strict=True)))
    assert visitor.overflow() <= 0
    page.locator(".vertex a", has_text="notify").press("Enter")
    page.get_by_text("Invoked by topic orders").wait_for()
    assert "3" in page.locator(".tile", has_text="Asynchronous events").inner_text()


def test_rates_follow_the_traffic(shop):
    sqs = client(shop, "sqs")
    url = sqs.create_queue(QueueName="busy")["QueueUrl"]

    def is_growing():
        sqs.send_message(QueueUrl=url, MessageBody="a")
        (node,) = admin(shop, "topology/graph", focus="busy")[1]["graph"]["nodes"]
        return node["rate"] and node["growth"] == node["rate"]

    eventually(is_growing, every_s=0.5)


def test_the_overview_and_doctor_report_the_same_findings_in_all_regions(shop, visit):
    doctor = levada("doctor", "--json", endpoint=shop.endpoint, environment=KEYS, check=False)
    reported = [finding["text"] for finding in json.loads(doctor.stdout)["findings"] if finding["area"] == "resources"]
    visitor = signed_in(visit(shop))
    visitor.go()
    for text in (str(reported), visitor.text()):
        assert [finding for finding in FINDINGS if finding not in text.lower()] == [], text
    assert doctor.returncode in (0, 3), doctor.stdout
    assert levada("doctor", "--fail-on-resources", endpoint=shop.endpoint, environment=KEYS, check=False).returncode == 1
    assert "dead letter" not in levada("doctor", "--cluster-only", endpoint=shop.endpoint, environment=KEYS, check=False).stdout
    visitor.page.locator(".troubles li", has_text="refunds").get_by_role("link").click()
    visitor.page.wait_for_url("**/dead-letters/dead-refunds?region=eu-west-1")
    visitor.go("/search?q=REFUNDS")
    assert visitor.page.locator("tr", has_text="eu-west-1").count() == 2
    assert admin(shop, "topology/regions")[1] == {"regions": ["eu-west-1", "us-east-1"]}


def test_users_see_only_what_they_may_list(shop, visit):
    visitor = signed_in(visit(shop), User(shop, may("levada:queues/list")).key)
    visitor.may_be_refused = True
    visitor.go("/topology?focus=billing")
    assert names(visitor) == {"billing", "dead-billing"}
    visitor.go()
    assert [finding for finding in FINDINGS if finding in visitor.text().lower()] == FINDINGS[:2]

    created = admin(shop, "auth/root-key", account="444455556666")[1]
    key = (created["access_key_id"], created["secret_access_key"])
    client(shop, "sqs", key).create_queue(QueueName="own")
    signed_in(visitor, key).go("/topology")
    assert names(visitor) == {"own"}
    for path in ("", "/metrics", "/search?q=bill"):
        assert visitor.go(path).status == 200 and "billing" not in visitor.text()
    for path in ("/topology?", "/metrics?", "/queues/billing/search?q=order&"):
        assert visitor.go(f"{path}account=000000000000").status == 403
