"""Daily tasks in the console with authentication enforced: as the operator, as a second account and as a read-only user."""

import json
import time
from functools import cache, partial
from types import SimpleNamespace

import pytest
from support import boto, nodes
from support.aws import attributes, eventually, receive_one
from support.browser import PHONE, Visitor
from support.console import MARKUP, TRUST, ConsolePage, populate
from support.endpoints import MailServer, links, text_of
from support.guarded import ACCOUNT, KEYS, may, policy
from support.hosted import FunctionHost
from support.keys import ROOT, client, new_user
from support.kinesis import wait_active
from support.operate import levada

SECOND = "444455556666"
CONFIRM = "Type the name to confirm"
FILTER = ".filters button"
DOCUMENT = policy(may("sns:ListTopics"))


@pytest.fixture(scope="module")
def mail_server():
    with MailServer() as server:
        yield server


@pytest.fixture(scope="module")
def node(tmp_path_factory, mail_server):
    directory = tmp_path_factory.mktemp("forms")
    environment = {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    config = f'[console]\nchanges = true\n[audit]\nfile = "{directory}/audit"\n'
    config += f'[delivery.mail]\nserver = "{mail_server.address}"\nsecurity = "none"\nfrom = "topics@example.com"\n'
    node = nodes.Node(directory, *nodes.free_ports(1), extra_config=config, environment=environment).start()
    yield node
    node.stop()


@pytest.fixture(scope="module", params=[SECOND, pytest.param(ACCOUNT, marks=pytest.mark.slow)], ids=["second", "operator"])
def account(node, request):
    key = ROOT
    if request.param == SECOND:
        created = json.loads(levada("auth", "root-key", "--account", SECOND, "--json", endpoint=node.endpoint, environment=KEYS).stdout)
        key = (created["access_key_id"], created["secret_access_key"])
    aws = cache(partial(client, node, key=key))
    return SimpleNamespace(id=request.param, key=key, aws=aws, ids=populate(aws))


def signed_in(visitor, key):
    visitor.may_be_refused = True
    console = ConsolePage(visitor.page, visitor.endpoint)
    console.sign_in(key)
    return console


@pytest.fixture(scope="module")
def window(browser, node, account):
    visitor = Visitor(browser, node.endpoint)
    yield visitor
    visitor.leave()


@pytest.fixture(scope="module")
def console(window, account):
    return signed_in(window, account.key)


@pytest.fixture(scope="module")
def reader(browser, node, account, console):
    """A read-only user, set up as the console guide describes."""
    name, key = new_user(account.aws("iam"))
    console.go(f"/users/{name}")
    console.follow("Grant console access")
    console.submit()
    console.follow("Attach policy")
    console.submit({"Policy name or ARN": "ReadOnlyAccess"})
    visitor = Visitor(browser, node.endpoint)
    yield signed_in(visitor, key)
    visitor.leave()


def audit_records(node, action):
    records = map(json.loads, (node.directory / "audit").read_text().split("\n")[:-1])
    return [record for record in records if record["eventName"] == action]


def test_create_edit_and_delete_a_queue(console, account):
    sqs = account.aws("sqs")
    console.go("/queues")
    console.follow("Create queue")
    console.submit({"Name": MARKUP, "Visibility timeout": "soon", "Dead-letter queue": "missing"}, 400)
    assert "whole number" in console.error("Visibility timeout")
    assert console.field("Name").input_value() == MARKUP
    console.submit({"Visibility timeout": " 45 "}, 400)
    assert "alphanumeric" in console.error("Name")
    console.submit({"Name": "demo"}, 400)
    assert "already exists" in console.error("Name")
    console.submit({"Name": "orders"}, 400)
    assert "does not exist" in console.error("Dead-letter queue")
    console.submit({"Dead-letter queue": "demo"})
    url = sqs.get_queue_url(QueueName="orders")["QueueUrl"]
    console.follow("Queues", "orders", "Settings")
    assert url in console.setting("URL")
    assert [console.setting(label) for label in ("Visibility timeout", "Dead-letter queue")] == ["45 seconds", "demo"]

    console.follow("Edit")
    # The form must not revert this concurrent change.
    sqs.set_queue_attributes(QueueUrl=url, Attributes={"DelaySeconds": "7"})
    console.submit({"Visibility timeout": "1,200", "Dead-letter queue": ""})
    stored = attributes(sqs, url, "All")
    assert (stored["VisibilityTimeout"], stored["DelaySeconds"], stored.get("RedrivePolicy")) == ("1200", "7", None)
    console.follow("Delete")
    console.submit({CONFIRM: "orders"})
    assert url not in sqs.list_queues()["QueueUrls"]


def test_send_a_fifo_message_with_attributes(node, console, account):
    sqs, body = account.aws("sqs"), f"\n {MARKUP}\nsecond line\n"
    console.go("/queues?do=create")
    console.submit({"Name": "steps", "Type": "FIFO"})
    console.follow("Send message")
    for n, (name, kind, value) in enumerate([("unused", "String", "x"), ("price", "Number", "low"), ("raw", "Binary", "AP8=")], 1):
        console.fill({f"Attribute {n} name": name, f"Attribute {n} type": kind, f"Attribute {n} value": value})
        console.main.get_by_role("button", name="Add attribute").click()
    console.field("Remove attribute 1").click()
    console.submit({"Message body": body, "Message group ID": "g"}, 400)
    assert "price" in console.error("Message attributes")
    console.submit({"Attribute 1 value": "12.5"})
    message = receive_one(sqs, sqs.get_queue_url(QueueName="steps.fifo")["QueueUrl"], MessageAttributeNames=["All"])
    assert message["Body"] == body and message["MessageId"] in console.text()
    assert message["MessageAttributes"] == {
        "price": {"DataType": "Number", "StringValue": "12.5"},
        "raw": {"DataType": "Binary", "BinaryValue": b"\x00\xff"},
    }
    assert audit_records(node, "SendMessage")[-1]["userIdentity"]["accountId"] == account.id


@pytest.mark.slow
def test_subscribe_with_a_filter_and_publish(node, console, account):
    sqs = account.aws("sqs")
    url = sqs.create_queue(QueueName="placed")["QueueUrl"]
    console.go("/topics?do=create")
    console.submit({"Name": "sales"})
    console.follow("Create subscription")
    console.submit({"Queue": "plcaed", "Raw message delivery": True, "Filter policy": '{"state": "placed"}'}, 400)
    assert "does not exist" in console.error("Queue")
    console.submit({"Queue": "placed"}, 400)
    assert console.error("Filter policy")
    console.submit({"Filter policy": '{"state": ["placed"]}'})
    console.follow("Publish message")
    for state in ("declined", "placed"):
        console.submit({"Message body": f"confidential {state}", "Attribute 1 name": "state", "Attribute 1 value": state})
    assert receive_one(sqs, url)["Body"] == "confidential placed"
    record = json.dumps(audit_records(node, "Publish")[-1])
    assert f"{account.id}:sales" in record and "confidential" not in record

    console.follow("sales", "Subscriptions", "Edit")
    console.submit({"Filter policy": '{"order": {"state": ["placed"]}}', "Filter policy scope": "Message body"})
    console.follow("Edit")
    assert console.field("Filter policy scope").input_value() == "MessageBody"
    console.submit({"Filter policy": "", "Raw message delivery": False})
    console.follow("Delete")
    console.submit()
    assert "no subscriptions" in console.text()


def test_publish_to_an_email_subscriber(console, reader, mail_server):
    console.go("/topics?do=create")
    console.submit({"Name": "news"})
    subscription = {"Protocol": "Email", "Email address": "user@example.com"}
    reader.go("/topics/news?do=subscribe")
    reader.submit(subscription, 403)
    console.follow("Create subscription")
    console.submit(subscription)
    assert "pending confirmation" in console.text()
    _, recipients, confirmation = mail_server.next()
    assert recipients == ["user@example.com"]
    assert console.page.request.get(links(text_of(confirmation))[0]).ok

    reader.go("/topics/news?do=publish")
    reader.submit({"Message body": "denied"}, 403)
    console.follow("Publish message")
    console.submit({"Subject": "First edition", "Message body": MARKUP})
    _, _, email = mail_server.next()
    assert email["Subject"] == "First edition" and text_of(email).startswith(MARKUP)


@pytest.mark.slow
def test_a_partly_saved_topic_reports_what_was_saved(console):
    console.go("/topics/demo?do=edit")
    original = console.field("Access policy").input_value()
    console.submit({"Display name": "Shop", "Access policy": '{"Statement": 1}'}, 400)
    assert console.error("Access policy") and "Only these changes were saved: Display name." in console.text()
    console.submit({"Access policy": original})
    assert console.setting("Display name") == "Shop"


@pytest.mark.slow
@pytest.mark.parametrize("section", ["queues", "topics", "streams"])
def test_edit_tags(console, section):
    console.go(f"/{section}/demo/settings")
    for name in ("first", "second"):
        console.follow("Edit tags")
        console.submit({"Tag 1 name": name, "Tag 1 value": "a b"})
        assert console.main.locator("td").all_inner_texts() == [name, "a b"]


def test_create_write_to_and_edit_a_stream(console, account):
    kinesis = account.aws("kinesis")
    console.go("/streams?do=create")
    console.submit({"Name": "clicks"})
    wait_active(kinesis, "clicks")
    console.follow("Put record")
    console.submit({"Partition key": "k", "Data": MARKUP})
    console.follow("View the record")
    assert MARKUP in console.text()
    console.follow("Edit")
    console.submit({"Retention period": "48", "Open shards": "2"})
    wait_active(kinesis, "clicks")
    summary = kinesis.describe_stream_summary(StreamName="clicks")["StreamDescriptionSummary"]
    assert (summary["RetentionPeriodHours"], summary["OpenShardCount"]) == (48, 2)


def test_edit_and_invoke_a_function(node, console, account, tmp_path):
    functions = account.aws("lambda")
    console.go("/functions/demo?do=edit")
    console.submit({"Timeout": "40", "Variable 2 name": "STAGE", "Variable 2 value": "a\nb"})
    stored = functions.get_function_configuration(FunctionName="demo")
    assert (stored["Timeout"], stored["Environment"]["Variables"]) == (40, {"NOTE": MARKUP, "STAGE": "a\nb"})
    console.follow("Invoke")
    console.submit({"Test event": "{echo}"}, 400)
    assert "Invalid JSON" in console.error("Test event")
    with FunctionHost(tmp_path, [node.endpoint], key=account.key):
        console.submit({"Test event": '{"echo": "<b>hello</b>"}'})
        assert all(text in console.text() for text in ("succeeded", '"<b>hello</b>"', "log line"))
        console.submit({"Test event": "{}"})
        assert "returned an error" in console.text() and "KeyError" in console.text()


def test_create_a_user_with_a_key_and_permissions(node, console):
    console.go("/users?do=create")
    console.submit({"Name": "ann@example.com"})
    console.follow("Create access key")
    console.submit()
    key = console.main.locator("dd code").all_inner_texts()
    console.follow("Done")
    assert key[1] not in console.page.content() + node.log_text() + (node.directory / "audit").read_text()
    console.submit({"Action": "sns:ListTopics"}, button=".actions button")
    assert "Denied" in console.text()
    console.follow("Add inline policy")
    console.submit({"Name": "topics", "Policy document": "{}"}, 400)
    assert console.error("Policy document")
    console.submit({"Policy document": DOCUMENT})
    sns = client(node, "sns", key)
    assert sns.list_topics()["Topics"]
    console.follow("Deactivate")
    console.submit()
    with pytest.raises(sns.exceptions.ClientError, match="InvalidClientTokenId"):
        sns.list_topics()


@pytest.mark.slow
def test_manage_groups_roles_and_policies(console, account):
    iam = account.aws("iam")
    for section in ("users", "groups", "roles", "policies"):
        console.go(f"/{section}?do=create")
        console.submit({"Name": "ops"})
    for version in range(2, 7):
        console.follow("Edit")
        console.submit({"Policy document": policy(may("sqs:*", Sid=f"V{version}"))})
        assert console.setting("Version") == f"v{version}"
    console.go("/groups/ops?do=attach")
    console.submit({"Policy name or ARN": "ops"})
    console.go("/users/ops?do=join")
    console.submit({"Group": "ops"})
    console.submit({"Action": "sqs:SendMessage"}, button=".actions button")
    assert "Allowed" in console.text()
    for action in ("Detach", "Remove"):
        console.go("/groups/ops")
        console.follow(action)
        console.submit()
    console.go("/roles/ops?do=trust")
    console.submit({"Trust policy": TRUST.replace("lambda", "events")})
    assert "events.amazonaws.com" in str(iam.get_role(RoleName="ops"))
    for section in ("users", "groups", "roles", "policies"):
        console.go(f"/{section}/ops?do=delete")
        console.submit({CONFIRM: "ops"})
        assert console.go(f"/{section}/ops") == 404


def test_switch_regions(node, console, account):
    page = console.page
    console.go("/queues/demo")
    page.locator(".scope summary").click()
    page.get_by_label("Region", exact=True).fill("EU-West-1 ")
    page.get_by_role("button", name="Switch").click()
    console.follow("Create queue")
    console.submit({"Name": "dublin"})
    assert boto.client("sqs", node.endpoint, *account.key, region="eu-west-1").get_queue_url(QueueName="dublin")
    eventually(lambda: console.go("/regions") and "eu-west-1" in console.text(), timeout_s=90, every_s=1)
    console.go("/queues")
    assert "dublin" not in console.text()
    page.locator(".scope summary").click()
    page.get_by_role("link", name="eu-west-1").click()
    console.follow("dublin")
    assert console.go("/queues?do=create&region=eu+west") == 400


@pytest.mark.slow
@pytest.mark.parametrize("content", [MARKUP.encode(), b"", b"\xff" * 2**22], ids=["text", "empty", "largest"])
def test_upload_browse_and_download_an_object(console, account, content):
    name = "<b> café+100%?#.html"
    console.go("/buckets?do=create")
    console.submit({"Name": "uploads"})
    console.follow("Upload object")
    console.field("File").set_input_files({"name": "a.html", "mimeType": "text/html", "buffer": content})
    console.submit({"Object name": f"in box/{name}"})
    assert account.aws("s3").get_object(Bucket="uploads", Key=f"in box/{name}")["Body"].read() == content
    console.follow("Buckets", "uploads", "in box/", name)
    assert (MARKUP in console.text()) == (content == MARKUP.encode())
    with console.page.expect_download() as download:
        console.main.get_by_role("link", name="Download").click()
    assert download.value.path().read_bytes() == content
    console.follow("Delete")
    console.submit()
    console.follow("Delete")
    console.submit({CONFIRM: "uploads"})
    assert console.go("/buckets/uploads") == 404


def test_a_large_object_is_previewed_but_never_downloaded_in_part(console, account):
    bucket = account.ids["bucket"]
    stored = account.aws("s3").put_object(Bucket=bucket, Key="large", Body=b"line\n" * 2**20, ContentType="text/csv")
    console.go(f"/buckets/{bucket}/object?item=large")
    assert (console.setting("Content type"), console.setting("ETag")) == ("text/csv", stored["ETag"])
    assert console.setting("Size").startswith("5.0 MiB") and "first 64 KiB" in console.text()
    assert console.go(f"/buckets/{bucket}/download?item=large") == 400


@pytest.mark.slow
def test_a_bucket_shows_its_notifications(console, account):
    bucket, rules = account.ids["bucket"], [{"Name": "suffix", "Value": ".jpg"}]
    queues = [{"QueueArn": account.ids["queue"], "Events": ["s3:ObjectCreated:*"], "Filter": {"Key": {"FilterRules": rules}}}]
    sqs, allowed = account.aws("sqs"), policy(may("sqs:SendMessage", Principal={"Service": "s3.amazonaws.com"}))
    sqs.set_queue_attributes(QueueUrl=sqs.get_queue_url(QueueName="demo")["QueueUrl"], Attributes={"Policy": allowed})
    configuration = {"QueueConfigurations": queues, "EventBridgeConfiguration": {}}
    account.aws("s3").put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=configuration)
    console.go(f"/buckets/{bucket}?do=edit")
    console.submit({"Bucket policy": policy(may("s3:GetObject", on=f"arn:aws:s3:::{bucket}/*", Principal={"AWS": account.id}))})
    assert all(text in console.text() for text in ("s3:ObjectCreated:*", ".jpg", "Default event bus", "s3:GetObject"))


@pytest.mark.slow
def test_page_through_and_filter_log_events(console, account):
    logs, stream = account.aws("logs"), {"logGroupName": "/shop/web", "logStreamName": "<i>[$LATEST]"}
    console.go("/logs?do=create")
    console.submit({"Name": "/shop/web"})
    logs.create_log_stream(**stream)
    messages, start_ms = [*(json.dumps({"n": n}) for n in range(60)), MARKUP], int(time.time() - 1) * 1000
    logs.put_log_events(**stream, logEvents=[{"timestamp": start_ms + n, "message": text} for n, text in enumerate(messages)])
    console.follow("Log streams", "<i>[$LATEST]")
    shown = console.main.locator(".log-event").all_inner_texts
    first = shown()
    console.follow("Next →")
    assert first + shown() == messages[::-1]
    console.submit({"Filter pattern": "{ $.n = 7 }", "Time range": "Last hour"}, button=FILTER)
    assert shown() == ['{"n": 7}']
    console.submit({"Filter pattern": "{ $.n = "}, button=FILTER)
    assert console.main.get_by_role("alert").inner_text() and console.field("Filter pattern").input_value() == "{ $.n = "
    console.follow("Edit")
    console.submit({"Retention period": "7 days"})
    assert console.setting("Retention period") == "7 days"


@pytest.mark.slow
def test_route_an_event_on_a_custom_bus(console, account):
    sqs, events = account.aws("sqs"), account.aws("events")
    url = sqs.create_queue(QueueName="routed")["QueueUrl"]
    events.create_event_bus(Name="shop")
    console.go("/rules")
    console.submit({"Event bus": "shop"}, button=FILTER)
    console.follow("Create rule")
    console.submit({"Name": "placed", "Event pattern": '{"source": "shop"}'}, 400)
    assert console.error("Event pattern")
    console.submit({"Event pattern": '{"source": ["shop"]}'})
    console.follow("Add target")
    console.submit({"Target name or ARN": "routed"})
    console.follow("Rules", "Send event")
    console.submit({"Source": "shop", "Detail type": "Placed", "Detail": '{"id": 1}'})
    assert json.loads(receive_one(sqs, url, wait_s=20)["Body"])["detail"] == {"id": 1}
    console.follow("Rules", "placed", "Edit")
    console.submit({"State": "Disabled"})
    rule = events.describe_rule(Name="placed", EventBusName="shop")
    assert (rule["State"], json.loads(rule["EventPattern"])) == ("DISABLED", {"source": ["shop"]})
    console.follow("Remove")
    console.submit()
    console.follow("Delete")
    console.submit({CONFIRM: "placed"})
    assert events.list_rules(EventBusName="shop")["Rules"] == []


@pytest.mark.slow
def test_stacks_show_resources_and_the_reason_for_a_rollback(console, account):
    stacks = account.aws("cloudformation")
    template = {"Resources": {"Duplicate": {"Type": "AWS::SQS::Queue", "Properties": {"QueueName": "demo"}}}}
    stacks.create_stack(StackName="broken", TemplateBody=json.dumps(template))
    eventually(lambda: {stack["StackStatus"] for stack in stacks.describe_stacks()["Stacks"]} == {"CREATE_COMPLETE", "ROLLBACK_COMPLETE"})
    console.go("/stacks")
    console.follow("broken", "Events")
    assert "already exists" in console.main.locator("tr", has_text="CREATE_FAILED").inner_text()
    console.follow("Delete")
    console.submit({CONFIRM: "broken"})
    eventually(lambda: console.go("/stacks/broken") == 404)
    console.go("/stacks/demo")
    assert console.setting("Description") == MARKUP
    console.follow(console.main.locator("td a").inner_text(), "Settings")
    assert "demo-Jobs" in console.setting("URL")


# Valid input for the forms. tests/services/admin_access checks that every form is authorized.
EVERYDAY_FORMS = {
    "/queues?do=create": {"Name": "denied"},
    "/queues/demo?do=edit": {"Visibility timeout": "1"},
    "/queues/demo?do=send": {"Message body": MARKUP},
    "/topics?do=create": {"Name": "denied"},
    "/topics/demo?do=subscribe": {"Queue": "demo"},
    "/topics/demo?do=publish": {"Message body": MARKUP},
    "/streams/demo?do=put": {"Partition key": "k", "Data": MARKUP},
    "/functions/demo?do=invoke": {},
    "/users/demo?do=attach": {"Policy name or ARN": "AdministratorAccess"},
}
DELETABLE = ["queues", "topics", "streams", "functions", "logs", "rules", "stacks", "users", "groups", "roles", "policies"]
FORMS = {
    **EVERYDAY_FORMS,
    **{f"/{name}?do=create": {"Name": "denied"} for name in ("streams", "buckets", "logs", "users", "groups", "roles", "policies")},
    **{f"/{name}/demo?do=delete": {CONFIRM: "demo"} for name in DELETABLE},
    **{f"/{name}/demo?do=tags": {"Tag 1 name": "denied"} for name in ("queues", "topics", "streams")},
    **{f"/users/demo?do={verb}-key&item={{key}}": {} for verb in ("create", "activate", "deactivate", "delete")},
    "/queues/demo?do=purge": {CONFIRM: "demo"},
    "/queues/demo?do=release&item=demo": {},
    "/queues/demo?do=release-group&item=demo": {},
    "/traces?do=sample": {"Percentage of messages": "1"},
    "/topics/demo?do=edit": {"Display name": "denied"},
    "/topics/demo?do=confirm": {"Confirmation link or token": "0" * 32},
    "/topics/demo?do=edit-subscription&item={subscription}": {"Filter policy": '{"a": [1]}'},
    "/topics/demo?do=unsubscribe&item={subscription}": {},
    "/streams/demo?do=edit": {"Retention period": "25"},
    "/functions/demo?do=edit": {"Timeout": "1"},
    "/buckets/{bucket}?do=upload": {"Object name": "denied"},
    "/buckets/{bucket}?do=edit": {"Bucket policy": DOCUMENT},
    "/buckets/{bucket}?do=delete-object&item=demo": {},
    "/buckets/{bucket}?do=delete": {CONFIRM: "{bucket}"},
    "/logs/demo?do=edit": {"Retention period": "1 day"},
    "/rules?do=create": {"Name": "denied", "Schedule": "rate(1 day)"},
    "/rules?do=send": {"Source": "a", "Detail type": "b"},
    "/rules/demo?do=edit": {"Description": "denied"},
    "/rules/demo?do=add-target": {"Target name or ARN": "demo"},
    "/rules/demo?do=remove-target&item=demo": {},
    **{f"/{name}/demo?do={verb}": {} for name in ("schedules", "pipes") for verb in ("pause", "resume")},
    **{f"/{name}/demo?do=delete": {CONFIRM: "demo"} for name in ("schedules", "pipes")},
    "/schedules?do=create": {"Name": "denied", "Expression": "rate(1 day)", "Target name or ARN": "demo", "Role name or ARN": "demo"},
    "/pipes?do=create": {"Name": "denied", "Source name or ARN": "demo", "Target name or ARN": "demo", "Role name or ARN": "demo"},
    "/policies/demo?do=edit": {"Policy document": DOCUMENT},
    "/roles/demo?do=trust": {"Trust policy": TRUST},
    "/users/demo?do=join": {"Group": "demo"},
    "/users/demo?do=leave&item=demo": {},
    "/users/demo?do=detach&item={policy}": {},
    "/users/demo?do=add-policy": {"Name": "denied"},
    "/users/demo?do=grant-console": {},
    "/users/demo?do=edit-policy&item=demo": {"Policy document": DOCUMENT},
    "/users/demo?do=delete-policy&item=demo": {},
}
PAGES = [
    *(f"/{name}{page}" for name in ("logs", "rules", "stacks", "users", "groups", "roles", "policies") for page in ("", "/demo")),
    *(f"/{name}/demo/settings" for name in ("queues", "topics", "streams", "functions", "logs")),
    *(f"/buckets{page}" for page in ("", "/{bucket}", "/{bucket}/settings", "/{bucket}/object?item=demo")),
    *(f"/{name}{page}" for name in ("schedules", "pipes") for page in ("", "/demo")),
    "/topics/demo/subscriptions",
    "/logs/demo/streams",
    "/stacks/demo/events",
    "/stacks/demo/template",
    "/regions",
    "/traces",
    "/test-pattern?event=%7B%7D",
]


@pytest.mark.parametrize("path", [path if path in EVERYDAY_FORMS else pytest.param(path, marks=pytest.mark.slow) for path in FORMS])
def test_a_read_only_user_is_denied_and_retains_the_input(reader, account, path):
    assert reader.go(path.format(**account.ids)) == 200, reader.text()
    if "upload" in path:
        reader.field("File").set_input_files({"name": "a", "mimeType": "text/plain", "buffer": b"a"})
    reader.fill({label: value.replace("{bucket}", account.ids["bucket"]) for label, value in FORMS[path].items()})
    entered = {label: reader.field(label).input_value() for label in FORMS[path]}
    reader.submit(status=403)
    assert "Access denied" in reader.text()
    assert entered == {label: reader.field(label).input_value() for label in FORMS[path]}


def test_a_read_only_user_can_view_every_page(node, reader, account):
    for path in PAGES:
        response = reader.page.request.get(f"{node.endpoint}/console{path.format(**account.ids)}")
        assert response.status == 200 and "Failed to load" not in response.text(), path
        assert "<img src=x" not in response.text(), path


def test_forms_reject_cross_site_requests(node, console, account):
    console.go("/queues?do=create")
    token, request = console.main.locator("[name=token]").input_value(), console.page.request
    for path in FORMS:
        url = f"{node.endpoint}/console{path.format(**account.ids)}"
        for origin, sent in (("http://other.example", token), (node.endpoint, "0" * len(token))):
            assert request.post(url, form={"token": sent, "name": "demo"}, headers={"Origin": origin}).status == 403, path
    # A link only displays the form.
    console.go(f"/queues/demo?do=delete&name=demo&token={token}")
    assert account.aws("sqs").get_queue_url(QueueName="demo")


def test_a_form_for_another_account_changes_neither_account(node, console, account):
    console.go(f"/queues?do=create&account={SECOND if account.id == ACCOUNT else ACCOUNT}")
    console.submit({"Name": "misplaced"}, 403)
    assert "sign in with an access key of that account" in console.text()
    assert "misplaced" not in str(audit_records(node, "CreateQueue"))


@pytest.mark.slow
@pytest.mark.parametrize("path", [*PAGES, *EVERYDAY_FORMS, "/buckets/{bucket}?do=upload", "/queues/demo?do=delete"])
def test_pages_are_accessible_and_fit_a_phone(window, console, account, path):
    assert console.go(path.format(**account.ids)) == 200
    assert window.barriers() == []
    size = window.page.viewport_size
    window.page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
    overflow = window.overflow()
    window.page.set_viewport_size(size)
    assert overflow <= 0
