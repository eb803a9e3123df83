"""Mails, text messages and pushes on a node that nobody has configured, and what a configured one keeps of them."""

import http.client
import json
import subprocess
import sys
import urllib.parse
import uuid
from collections import Counter
from pathlib import Path

import pytest
from support.aws import eventually, refused, sqs_client
from support.dynamodb import dynamodb_client
from support.endpoints import MailServer, links, text_of
from support.kinesis import kinesis_client
from support.nodes import Cluster, binary
from support.operate import levada
from support.sns import follow, sns_client, subscription_attributes, topic_attributes

ROOT = Path(__file__).resolve().parents[2]
CONFIRMATION = "AWS Notification - Subscription Confirmation"
PATIENCE_S = 30


@pytest.fixture(scope="module")
def node():
    """One node from an empty directory, with no setting but its addresses."""
    with Cluster(1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def sns(node):
    return sns_client(node.endpoint)


@pytest.fixture
def topic(sns):
    """A topic of its own, which goes with what has subscribed to it."""
    arn = sns.create_topic(Name=f"o-{uuid.uuid4().hex[:12]}", Attributes={"DisplayName": "Shop"})["TopicArn"]
    yield arn
    sns.delete_topic(TopicArn=arn)


def entries(node):
    """What the outbox lists, the oldest first."""
    return json.loads(levada("outbox", "list", "--json", endpoint=node.endpoint).stdout)["entries"]


def whole(node, entry):
    """An entry with its text."""
    return json.loads(levada("outbox", "show", entry["id"], "--json", endpoint=node.endpoint).stdout)


def came(node, count=1, **facts):
    """So many entries with these facts, once they are there: no more and no fewer."""

    def fitting():
        return [e for e in entries(node) if all(e.get(name) == value for name, value in facts.items())]

    eventually(lambda: len(fitting()) >= count, timeout_s=PATIENCE_S)
    found = fitting()
    assert len(found) == count, found
    return found


def address():
    """A mailbox that no other test has."""
    return f"ann-{uuid.uuid4().hex[:12]}@example.com"


def subscribed(sns, node, topic, to, protocol="email"):
    """Subscribes a mailbox and follows the link that the outbox has; the subscription's ARN."""
    arn = sns.subscribe(TopicArn=topic, Protocol=protocol, Endpoint=to, ReturnSubscriptionArn=True)["SubscriptionArn"]
    (mail,) = came(node, to=to, subject=CONFIRMATION)
    assert arn in follow(mail["confirm_url"])
    return arn


# ---- mails


def test_what_people_do_first(node, tmp_path):
    """With the AWS CLI and this binary's: a topic, an address, its mail, the link, a message, its mail, the other link."""
    environment = {
        "AWS_ACCESS_KEY_ID": "any",
        "AWS_SECRET_ACCESS_KEY": "any",
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_CONFIG_FILE": str(tmp_path / "none"),
        "PATH": "/usr/bin:/bin",
    }

    def aws(*words):
        command = [Path(sys.executable).with_name("aws"), "--endpoint-url", node.endpoint, "sns", *words]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout or "null")

    to = address()
    topic = aws("create-topic", "--name", "first")["TopicArn"]
    told = aws("subscribe", "--topic-arn", topic, "--protocol", "email", "--notification-endpoint", to)
    assert told["SubscriptionArn"] == "pending confirmation"
    came(node, to=to)
    mail = levada("outbox", "show", endpoint=node.endpoint).stdout
    assert f"To:      {to}\nSubject: {CONFIRMATION}\n" in mail and topic in mail
    assert "Sent:    no: no mail server is configured: set [delivery.mail]\n" in mail
    (link,) = [line for line in mail.splitlines() if line.startswith("http")]
    assert "<ConfirmSubscriptionResponse" in follow(link)

    aws("publish", "--topic-arn", topic, "--subject", "News", "--message", "Hello,\nit is done. ü")
    came(node, count=2, to=to)
    mail = levada("outbox", "show", endpoint=node.endpoint).stdout
    assert "Subject: News\n" in mail and "\n\nHello,\nit is done. ü\n" in mail
    (link,) = [line for line in mail.splitlines() if line.startswith("http")]
    assert "<UnsubscribeResponse" in follow(link)
    assert aws("list-subscriptions-by-topic", "--topic-arn", topic)["Subscriptions"] == []
    aws("delete-topic", "--topic-arn", topic)


def test_a_subscription_waits_for_the_token_of_its_mail(sns, node, topic):
    to = address()
    arn = sns.subscribe(TopicArn=topic, Protocol="email", Endpoint=to, ReturnSubscriptionArn=True)["SubscriptionArn"]
    assert subscription_attributes(sns, arn)["PendingConfirmation"] == "true"
    assert topic_attributes(sns, topic)["SubscriptionsPending"] == "1"
    sns.publish(TopicArn=topic, Message="before")
    (mail,) = came(node, to=to)
    assert (mail["from"], mail["topic_arn"], mail["protocol"]) == ("Shop", topic, "email")
    token = urllib.parse.parse_qs(urllib.parse.urlsplit(mail["confirm_url"]).query)["Token"][0]
    assert mail["confirm_url"] in whole(node, mail)["text"].splitlines()
    assert sns.confirm_subscription(TopicArn=topic, Token=token)["SubscriptionArn"] == arn
    assert subscription_attributes(sns, arn)["PendingConfirmation"] == "false"
    sent = sns.publish(TopicArn=topic, Message="after")["MessageId"]
    _, mail = came(node, count=2, to=to)
    assert (mail["message_id"], mail["subject"]) == (sent, "AWS Notification Message")
    assert whole(node, mail)["text"].startswith("after\n")


def test_a_mail_for_programs_is_whole_however_long_it_is(sns, node, topic):
    """Its document is longer than an item of a table may be."""
    to = address()
    subscribed(sns, node, topic, to, "email-json")
    message = '"ü' * 87_000
    sns.publish(TopicArn=topic, Message=message)
    _, mail = came(node, count=2, to=to)
    assert json.loads(whole(node, mail)["text"])["Message"] == message


# ---- phones and functions


def test_text_messages(sns, node, topic):
    number = f"+1500555{uuid.uuid4().int % 10_000:04}"
    arn = sns.subscribe(TopicArn=topic, Protocol="sms", Endpoint=number)["SubscriptionArn"]
    assert subscription_attributes(sns, arn)["PendingConfirmation"] == "false"
    sent = sns.publish(TopicArn=topic, Message="It rains")["MessageId"]
    (text,) = came(node, to=number)
    assert (text["protocol"], text["message_id"], text["beginning"]) == ("sms", sent, "Shop> It rains")

    sender = {"AWS.SNS.SMS.SenderID": {"DataType": "String", "StringValue": "Me"}}
    sent = sns.publish(PhoneNumber=number, Message="code 1234", MessageAttributes=sender)["MessageId"]
    (text,) = came(node, message_id=sent)
    assert (text["to"], text["from"], text["topic_arn"]) == (number, "Me", None)
    assert whole(node, text)["text"] == "code 1234"
    assert "set [delivery.sms]" in text["not_sent"]


@pytest.mark.parametrize("platform", ["GCM", "APNS", "APNS_SANDBOX", "ADM", "BAIDU", "WNS"])
def test_apps_without_credentials_of_a_real_platform(sns, node, topic, platform):
    credentials = {"PlatformPrincipal": "a principal", "PlatformCredential": "a credential"}
    app = sns.create_platform_application(Name=f"a-{platform}", Platform=platform, Attributes=credentials)
    app = app["PlatformApplicationArn"]
    phone = sns.create_platform_endpoint(PlatformApplicationArn=app, Token="phone 1")["EndpointArn"]
    sns.subscribe(TopicArn=topic, Protocol="application", Endpoint=phone)
    own = json.dumps({"any": {"form": "of the platform's"}})
    texts = json.dumps({"default": "d", platform: own})
    for target in ({"TargetArn": phone}, {"TopicArn": topic}):
        sent = sns.publish(Message=texts, MessageStructure="json", **target)["MessageId"]
        (push,) = came(node, message_id=sent)
        assert (push["to"], push["platform"], push["token"]) == (phone, platform, "phone 1")
        assert whole(node, push)["text"] == own
    assert sns.get_endpoint_attributes(EndpointArn=phone)["Attributes"]["Enabled"] == "true"
    sns.set_endpoint_attributes(EndpointArn=phone, Attributes={"Enabled": "false"})
    with refused("EndpointDisabled"):
        sns.publish(TargetArn=phone, Message="x")
    sns.delete_platform_application(PlatformApplicationArn=app)


def test_functions(sns, node, topic):
    function = "arn:aws:lambda:us-east-1:000000000000:function:resize"
    sns.subscribe(TopicArn=topic, Protocol="lambda", Endpoint=function)
    sent = sns.publish(TopicArn=topic, Message="picture 1")["MessageId"]
    (event,) = came(node, message_id=sent)
    assert event["to"] == function
    assert json.loads(whole(node, event)["text"])["Records"][0]["Sns"]["Message"] == "picture 1"


# ---- looking at it


def test_it_is_read_by_links_and_by_those_who_may_operate(sns, node):
    sent = sns.publish(PhoneNumber="+15005550006", Message="by a link")["MessageId"]
    (text,) = came(node, message_id=sent)

    def get(path, **headers):
        connection = http.client.HTTPConnection(node.host, node.http_port, timeout=PATIENCE_S)
        connection.request("GET", path, headers=headers)
        answer = connection.getresponse()
        return answer.status, json.loads(answer.read())

    status, page = get("/_levada/outbox")
    assert status == 200 and text in page["entries"]
    after = urllib.parse.quote(page["after"], safe="")
    assert get(f"/_levada/outbox?after={after}")[1]["entries"] == []
    status, one = get(f"/_levada/outbox/{text['id']}")
    assert (status, one["text"]) == (200, "by a link")
    assert get("/_levada/outbox/0")[0] == 404
    assert get("/_levada/outbox?colour=red")[0] == 400
    for header in ({"Origin": "http://example.com"}, {"X-Forwarded-For": "10.0.0.1"}):
        assert get("/_levada/outbox", **header)[0] == 403
        assert get(f"/_levada/outbox/{text['id']}", **header)[0] == 403


def test_a_follower_gets_what_comes(sns, node):
    command = [str(binary()), "outbox", "follow", "--json", "--endpoint", node.endpoint]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as follower:
        try:
            assert "waiting" in follower.stderr.readline()
            for text in ("one", "two"):
                sns.publish(PhoneNumber="+15005550006", Message=text)
                assert json.loads(follower.stdout.readline())["text"] == text
        finally:
            follower.kill()


def test_it_is_nobodys_table_or_stream(sns, node):
    came(node, message_id=sns.publish(PhoneNumber="+15005550006", Message="x")["MessageId"])
    for region in ("us-east-1", "outbox"):
        assert dynamodb_client(node.endpoint, region=region).list_tables()["TableNames"] == []
        assert kinesis_client(node.endpoint, region=region).list_streams()["StreamNames"] == []
        assert "QueueUrls" not in sqs_client(node.endpoint, region=region).list_queues()
    assert "outbox" not in node.text("/metrics")


def test_the_log_and_the_doctor_name_the_setting(sns, node):
    came(node, message_id=sns.publish(PhoneNumber="+15005550006", Message="x")["MessageId"])
    said = [line for line in node.log_text().splitlines() if "[delivery.sms]" in line]
    assert len(said) == 1 and "WARN" in said[0] and "levada outbox list" in said[0]
    doctor = levada("doctor", endpoint=node.endpoint, check=False)
    assert doctor.returncode == 3 and "set [delivery.sms]" in doctor.stdout


def test_an_empty_outbox_says_what_it_is_for():
    with Cluster(1) as cluster:
        endpoint = cluster.nodes[0].endpoint
        assert levada("outbox", "list", endpoint=endpoint).stdout.startswith("the outbox is empty\n")
        none = levada("outbox", "show", endpoint=endpoint, check=False)
        assert none.returncode == 1 and "the outbox is empty" in none.stderr


# ---- nodes that are configured


@pytest.mark.parametrize("copies", [False, True])
def test_a_configured_node_sends_and_may_keep_a_copy(copies):
    with MailServer() as server:
        config = f"""
[delivery]
keep_copies = {str(copies).lower()}
[delivery.mail]
server = "{server.address}"
security = "none"
from = "topics@example.com"
"""
        with Cluster(1, extra_config=config) as cluster:
            node = cluster.nodes[0]
            sns = sns_client(node.endpoint)
            topic = sns.create_topic(Name="sent")["TopicArn"]
            sns.subscribe(TopicArn=topic, Protocol="email", Endpoint="ann@example.com")
            _, to, mail = server.next()
            (link,) = links(text_of(mail))
            follow(link)
            sns.publish(TopicArn=topic, Subject="News", Message="Hello")
            assert text_of(server.next()[2]).startswith("Hello\n")
            # What is not configured stays here, and comes behind the mails.
            sent = sns.publish(PhoneNumber="+15005550006", Message="x")["MessageId"]
            came(node, message_id=sent)
            if not copies:
                assert [entry["protocol"] for entry in entries(node)] == ["sms"]
                return
            first, second = came(node, count=2, protocol="email")
            assert (to, first["confirm_url"], first["not_sent"]) == (["ann@example.com"], link, None)
            assert (second["subject"], second["not_sent"]) == ("News", None)
            assert "yes" in levada("outbox", "list", endpoint=node.endpoint).stdout


# ---- failures


def times(node, topic):
    """How often each message of a topic is there for each who gets it."""
    return Counter((e["message_id"], e["to"]) for e in entries(node) if e["topic_arn"] == topic)


def test_what_was_published_is_there_once_after_kill_9():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        sns = sns_client(node.endpoint)
        topic = sns.create_topic(Name="killed")["TopicArn"]
        phones = [f"+1500555000{n}" for n in range(5)]
        for phone in phones:
            sns.subscribe(TopicArn=topic, Protocol="sms", Endpoint=phone)
        sent = [sns.publish(TopicArn=topic, Message=f"text {n}")["MessageId"] for n in range(30)]
        node.kill()
        node.start()
        # Claims of the node that died end by themselves.
        eventually(lambda: len(times(node, topic)) == len(sent) * len(phones), timeout_s=120)
        assert times(node, topic) == {(message, phone): 1 for message in sent for phone in phones}


def test_it_is_the_same_from_every_node_and_outlives_one():
    with Cluster(3) as cluster:
        sns = sns_client(cluster.nodes[0].endpoint)
        topic = sns.create_topic(Name="three")["TopicArn"]
        subscribed(sns, cluster.nodes[1], topic, "ann@example.com")
        sent = [sns.publish(TopicArn=topic, Message=f"text {n}")["MessageId"] for n in range(10)]
        cluster.nodes[2].kill()
        living = cluster.nodes[:2]
        for n in range(10, 20):
            client = sns_client(living[n % 2].endpoint, retries={"total_max_attempts": 10})
            sent.append(client.publish(TopicArn=topic, Message=f"text {n}")["MessageId"])
        wanted = {(message, "ann@example.com") for message in sent}
        eventually(lambda: wanted <= times(living[0], topic).keys(), timeout_s=120)
        assert set(times(living[0], topic).values()) == {1}
        cluster.nodes[2].start()
        assert entries(living[0]) == entries(living[1]) == entries(cluster.nodes[2])


def test_the_page_runs(node):
    """The Python of the page on the outbox, as it is written."""
    page = (ROOT / "docs/services/sns/outbox.md").read_text()
    (program,) = [block.partition("```")[0] for block in page.split("```python\n")[1:]]
    program = program.replace("http://127.0.0.1:4566", node.endpoint)
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
