"""`levada import` against what people come from: a real ElasticMQ with its configuration, and moto's server where LocalStack or AWS would be.

Regions keep the tests apart on one node: each brings what it has into one of its own.
"""

import json
import os
import re
import subprocess

import pytest
from support import elsewhere
from support.aws import sqs_client
from support.kinesis import kinesis_client
from support.nodes import ROOT, Cluster, binary
from support.operate import levada
from support.sns import sns_client

QUEUES = """\
include classpath("application.conf")

base { receiveMessageWait = 2 seconds }
queues {
  # With a comment, and without commas.
  orders = ${base} {
    defaultVisibilityTimeout = 1 minute
    delay = 1500 ms
    deadLettersQueue { name = "orders-dead", maxReceiveCount = 3 }   // to the other
    tags { team = shop, "cost" = ${?NO_SUCH_VARIABLE}"12" }
  }
  orders-dead { }
  "steps.fifo" { fifo = true, contentBasedDeduplication = true }
  paces { fifo = true, delay = 0 s }
  paces.receiveMessageWait = 20s
  audited { copyTo = "orders-dead" }
}
"""
NAMES = {"orders", "orders-dead", "steps.fifo", "paces.fifo", "audited"}
ACCOUNT = "000000000000"
PAGE = ROOT / "docs/guides/migration.md"


@pytest.fixture(scope="module")
def elasticmq(tmp_path_factory):
    """ElasticMQ with those queues."""
    with elsewhere.elasticmq(tmp_path_factory.mktemp("elasticmq"), QUEUES) as server:
        yield server


@pytest.fixture(scope="module")
def moto(tmp_path_factory):
    """A server with queues, a topic and streams."""
    with elsewhere.moto(tmp_path_factory.mktemp("moto")) as server:
        fill(server.endpoint)
        yield server


@pytest.fixture(scope="module")
def cluster():
    """A node for this file."""
    with Cluster(1) as cluster:
        yield cluster


@pytest.fixture
def to(cluster):
    """Its endpoint."""
    return cluster.nodes[0].endpoint


def client(service, endpoint, region):
    return {"sqs": sqs_client, "sns": sns_client, "kinesis": kinesis_client}[service](endpoint, region=region)


def fill(endpoint, region="eu-west-1"):
    sqs, sns, kinesis = (client(service, endpoint, region) for service in ("sqs", "sns", "kinesis"))
    arn = f"arn:aws:sqs:{region}:123456789012:"
    sqs.create_queue(QueueName="zz-dead")
    policy = {
        "Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Principal": {"Service": "sns.amazonaws.com"}, "Action": "sqs:SendMessage", "Resource": f"{arn}orders"}],
    }
    redrive = {"deadLetterTargetArn": f"{arn}zz-dead", "maxReceiveCount": "3"}
    attributes = {"VisibilityTimeout": "7", "RedrivePolicy": json.dumps(redrive), "Policy": json.dumps(policy)}
    sqs.create_queue(QueueName="orders", Attributes=attributes, tags={"team": "shop"})
    sqs.create_queue(QueueName="steps.fifo", Attributes={"FifoQueue": "true", "ContentBasedDeduplication": "true"})
    topic = sns.create_topic(Name="news", Attributes={"DisplayName": "News"}, Tags=[{"Key": "team", "Value": "shop"}])["TopicArn"]
    wanted = {"FilterPolicy": '{"kind": ["order", {"numeric": [">", 3]}]}', "RawMessageDelivery": "true"}
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=f"{arn}orders", Attributes=wanted)
    sns.subscribe(TopicArn=topic, Protocol="email", Endpoint="ann@example.com")
    kinesis.create_stream(StreamName="clicks", ShardCount=2)
    kinesis.increase_stream_retention_period(StreamName="clicks", RetentionPeriodHours=48)
    kinesis.add_tags_to_stream(StreamName="clicks", Tags={"team": "shop"})
    kinesis.create_stream(StreamName="any", StreamModeDetails={"StreamMode": "ON_DEMAND"})


def bring(source, to, region, *more, code=0):
    """Imports, and gives the outcome of each by its kind and name, the notes, and all that is said of each."""
    done = levada("import", source, "--json", "--region", region, *more, endpoint=to, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    document = json.loads(done.stdout)
    return {(r["kind"], r["name"]): r["outcome"] for r in document["results"]}, document["notes"], document["results"]


def queues(endpoint, region):
    """Attributes and tags of all queues, by name, without what every queue has of its own."""
    sqs, found = client("sqs", endpoint, region), {}
    for url in sqs.list_queues().get("QueueUrls", []):
        attributes = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]
        for name in list(attributes):
            if name.startswith("Approximate") or name.endswith("Timestamp") or name == "QueueArn":
                del attributes[name]
        if "RedrivePolicy" in attributes:
            attributes["RedrivePolicy"] = json.loads(attributes["RedrivePolicy"])
        found[url.rsplit("/", 1)[1]] = (attributes, sqs.list_queue_tags(QueueUrl=url).get("Tags", {}))
    return found


@pytest.mark.slow
def test_a_configuration_means_what_elasticmq_makes_of_it(elasticmq, to, tmp_path):
    path = tmp_path / "elasticmq.conf"
    path.write_text(QUEUES)
    planned, notes, _ = bring(path, to, "eu-west-1", "--dry-run")
    assert queues(to, "eu-west-1") == {}
    made, _, _ = bring(path, to, "eu-west-1")
    assert made == planned == {("queue", name): "made" for name in NAMES}
    assert [note for note in notes if note.startswith("line 16: copyTo of audited")]
    made, notes, _ = bring(elasticmq.endpoint, to, "eu-west-2")
    assert made == planned
    assert notes == [f"{elasticmq.endpoint} does not support {what}" for what in ("topics", "streams")]
    of_file, of_server = queues(to, "eu-west-1"), queues(to, "eu-west-2")
    redrive = of_file["orders"][0].pop("RedrivePolicy")
    assert redrive == {"deadLetterTargetArn": f"arn:aws:sqs:eu-west-1:{ACCOUNT}:orders-dead", "maxReceiveCount": 3}
    assert of_server["orders"][0].pop("RedrivePolicy")["deadLetterTargetArn"] == f"arn:aws:sqs:eu-west-2:{ACCOUNT}:orders-dead"
    assert of_file == of_server
    assert of_file["orders"][1] == {"team": "shop", "cost": "12"}
    assert of_file["paces.fifo"][0]["ReceiveMessageWaitTimeSeconds"] == "20"


def test_what_is_there_is_left_unless_it_is_to_be_changed(to, tmp_path):
    path, region = tmp_path / "elasticmq.conf", "eu-west-3"
    path.write_text("queues { a { delay = 5 s, tags.team = shop }, b { deadLettersQueue { name = a, maxReceiveCount = 2 } } }")
    bring(path, to, region)
    before = queues(to, region)
    assert set(bring(path, to, region)[0].values()) == {"same"}
    assert queues(to, region) == before
    path.write_text("queues { a { delay = 6 s, tags.team = office }, b { deadLettersQueue { name = a, maxReceiveCount = 3 } } }")
    outcomes, _, rows = bring(path, to, region, code=3)
    assert set(outcomes.values()) == {"differs"} and queues(to, region) == before
    assert next(row for row in rows if row["name"] == "a")["differences"] == [
        {"what": "DelaySeconds", "is": "5", "wanted": "6"}, {"what": "tag team", "is": "shop", "wanted": "office"},
    ]
    told = levada("import", path, "--region", region, endpoint=to, check=False)
    assert told.returncode == 3 and "DelaySeconds is 5 and should be 6" in told.stdout and "--update" in told.stdout
    assert set(bring(path, to, region, "--update", "--dry-run")[0].values()) == {"changed"}
    assert queues(to, region) == before
    bring(path, to, region, "--update")
    after = queues(to, region)
    assert after["a"][0]["DelaySeconds"] == "6" and after["a"][1] == {"team": "office"}
    assert after["b"][0]["RedrivePolicy"]["maxReceiveCount"] == 3
    assert set(bring(path, to, region)[0].values()) == {"same"}


def test_queues_topics_and_streams_come_from_a_server(moto, to):
    region = "eu-west-1"
    other = client("sqs", to, region)
    for url in other.list_queues().get("QueueUrls", []):
        other.delete_queue(QueueUrl=url)
    made, notes, _ = bring(moto.endpoint, to, region)
    assert set(made.values()) == {"made"} and notes == [] and len(made) == 8, made
    sns, kinesis = client("sns", to, region), client("kinesis", to, region)
    (topic,) = (topic["TopicArn"] for topic in sns.list_topics()["Topics"])
    assert topic == f"arn:aws:sns:{region}:{ACCOUNT}:news"
    assert sns.get_topic_attributes(TopicArn=topic)["Attributes"]["DisplayName"] == "News"
    subscribed = {s["Protocol"]: s for s in sns.list_subscriptions_by_topic(TopicArn=topic)["Subscriptions"]}
    assert subscribed["email"]["SubscriptionArn"] == "PendingConfirmation"
    attributes = sns.get_subscription_attributes(SubscriptionArn=subscribed["sqs"]["SubscriptionArn"])["Attributes"]
    assert json.loads(attributes["FilterPolicy"]) == {"kind": ["order", {"numeric": [">", 3]}]}
    clicks = kinesis.describe_stream_summary(StreamName="clicks")["StreamDescriptionSummary"]
    assert (clicks["OpenShardCount"], clicks["RetentionPeriodHours"]) == (2, 48)
    any_mode = kinesis.describe_stream_summary(StreamName="any")["StreamDescriptionSummary"]["StreamModeDetails"]
    assert any_mode == {"StreamMode": "ON_DEMAND"}
    # It works: by the topic to the queue, raw.
    sns.publish(TopicArn=topic, Message="hello", MessageAttributes={"kind": {"DataType": "String", "StringValue": "order"}})
    url = other.get_queue_url(QueueName="orders")["QueueUrl"]
    assert other.receive_message(QueueUrl=url, WaitTimeSeconds=10)["Messages"][0]["Body"] == "hello"
    again, _, rows = bring(moto.endpoint, to, region)
    assert set(again.values()) == {"same"}, rows


def test_what_differs_of_topics_and_streams_is_changed(moto, to):
    region = "eu-west-1"
    bring(moto.endpoint, to, region, "--update")
    sns, kinesis = client("sns", to, region), client("kinesis", to, region)
    topic = f"arn:aws:sns:{region}:{ACCOUNT}:news"
    sns.set_topic_attributes(TopicArn=topic, AttributeName="DisplayName", AttributeValue="Old")
    (arn,) = (s["SubscriptionArn"] for s in sns.list_subscriptions_by_topic(TopicArn=topic)["Subscriptions"] if s["Protocol"] == "sqs")
    sns.set_subscription_attributes(SubscriptionArn=arn, AttributeName="FilterPolicy", AttributeValue='{"kind": ["bill"]}')
    kinesis.decrease_stream_retention_period(StreamName="clicks", RetentionPeriodHours=24)
    outcomes, _, rows = bring(moto.endpoint, to, region, code=3)
    differ = {name for (_, name), outcome in outcomes.items() if outcome == "differs"}
    assert len(differ) == 3 and {"news", "clicks"} < differ, rows
    bring(moto.endpoint, to, region, "--update")
    assert set(bring(moto.endpoint, to, region)[0].values()) == {"same"}


@pytest.mark.slow
def test_what_a_server_does_not_have_is_refused_there(elasticmq, moto):
    outcomes, _, rows = bring(moto.endpoint, elasticmq.endpoint, "eu-west-1", code=1)
    assert {kind for (kind, _), outcome in outcomes.items() if outcome == "refused"} == {"topic", "stream"}, rows
    assert ("queue", "zz-dead") in outcomes


@pytest.mark.slow
def test_and_back(elasticmq, moto, to, tmp_path):
    region = "us-west-2"
    path = tmp_path / "elasticmq.conf"
    path.write_text(QUEUES.replace("orders", "bills"))
    bring(path, to, region)
    made, _, _ = bring(to, elasticmq.endpoint, region)
    assert {name for (kind, name), outcome in made.items() if outcome == "made"} == {"bills", "bills-dead"}
    there = queues(elasticmq.endpoint, region)["bills"]
    assert there[0]["VisibilityTimeout"] == "60" and there[0]["RedrivePolicy"]["deadLetterTargetArn"].endswith(":bills-dead")
    assert set(bring(to, moto.endpoint, region)[0].values()) == {"made"}
    assert set(bring(to, moto.endpoint, region)[0].values()) == {"same"}


@pytest.mark.parametrize(
    "save",
    [
        lambda text: b"\xef\xbb\xbf" + text.encode(),
        lambda text: text.replace("\n", "\r\n").encode(),
        lambda text: text.encode("utf-16"),
        lambda text: b"\xfe\xff" + text.encode("utf-16-be"),
        lambda text: text.replace("  ", "\t").encode(),
    ],
    ids=["mark", "windows", "utf-16", "big-endian", "tabs"],
)
def test_a_file_is_read_as_people_save_it(to, tmp_path, save):
    path = tmp_path / "elasticmq.conf"
    path.write_bytes(save(QUEUES))
    planned, notes, _ = bring(path, to, "ca-central-1", "--dry-run")
    assert set(planned) == {("queue", name) for name in NAMES}
    assert any("copyTo" in note for note in notes)


def test_what_is_wrong_is_told(to, tmp_path):
    path = tmp_path / "elasticmq.conf"
    path.write_text('queues {\n  orders { delay = "soon" }\n}')
    for source, words in [
        (path, ["elasticmq.conf: line 2: delay of orders"]),
        (tmp_path / "none.conf", ["none.conf", "specify an ElasticMQ configuration"]),
        (to, ["--endpoint"]),
        ("ftp://127.0.0.1", ["http://"]),
    ]:
        done = levada("import", source, endpoint=to, check=False)
        assert done.returncode == 1 and not done.stdout
        assert all(word in done.stderr for word in words), done.stderr
    path.write_text("queues { orders {} }")
    done = levada("import", path, endpoint="http://127.0.0.1:1", check=False)
    assert done.returncode == 1 and "levada serve" in done.stderr


@pytest.mark.slow
def test_the_page_runs(elasticmq, moto, tmp_path):
    """Each block of commands, in its order; LocalStack's and AWS's endpoints are moto's."""
    (tmp_path / "elasticmq.conf").write_text(QUEUES)
    environment = {k: v for k, v in os.environ.items() if not k.startswith(("AWS_", "LEVADA_"))}
    with Cluster(1) as first, Cluster(1) as second:
        here, other = first.nodes[0].endpoint, second.nodes[0].endpoint
        environment |= {"LEVADA_BIN": str(binary()), "LEVADA_ENDPOINT": here}
        blocks = re.findall(r"^```sh\n(.*?)^```$", PAGE.read_text(), re.MULTILINE | re.DOTALL)
        assert len(blocks) == 6
        for block in blocks:
            # LocalStack is where Levada would be, and Levada somewhere else.
            if "4600" in block:
                block = block.replace("http://127.0.0.1:4566", moto.endpoint).replace("http://127.0.0.1:4600", other)
            block = re.sub(r"https://\w+\.eu-west-1\.amazonaws\.com", moto.endpoint, block)
            block = block.replace("http://127.0.0.1:4566", here).replace("http://127.0.0.1:9324", elasticmq.endpoint)
            done = subprocess.run(
                ["bash", "-euc", 'levada() { "$LEVADA_BIN" "$@"; }\n' + block],
                cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=120,
            )
            assert done.returncode == 0, f"{block}\n{done.stdout}\n{done.stderr}"
        assert "clicks" in client("kinesis", here, "eu-west-1").list_streams()["StreamNames"]
        assert NAMES <= set(queues(here, "us-east-1"))
