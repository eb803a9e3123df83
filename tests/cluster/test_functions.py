"""An order service of three functions: one is given a queue, one a stream, one a topic. Each order is done by all three, whoever dies."""

import json
import os
import signal
import subprocess
import sys
import time

import boto3
import pytest
from botocore.config import Config
from support.nodes import Cluster, Patience, binary

WAIT_S = 180
ACCOUNT = "000000000000"
ORDERS = f"arn:aws:sqs:us-east-1:{ACCOUNT}:orders"
LEDGER = f"arn:aws:kinesis:us-east-1:{ACCOUNT}:stream/ledger"
SHIPPED = f"arn:aws:sns:us-east-1:{ACCOUNT}:shipped"

SERVICE = """
import base64
import json
import os

import boto3
from botocore.config import Config

CONFIG = Config(retries={"total_max_attempts": 1}, connect_timeout=1, read_timeout=4)
CLIENTS = {}


def everywhere(service, call, **arguments):
    # Any node takes any call: the next one, if one is away.
    failed = None
    for endpoint in os.environ["NODES"].split(","):
        key = service, endpoint
        if key not in CLIENTS:
            CLIENTS[key] = boto3.client(service, endpoint_url=endpoint, region_name="us-east-1", config=CONFIG)
        try:
            return getattr(CLIENTS[key], call)(**arguments)
        except Exception as error:
            failed = error
    raise failed


def note(what, order):
    with open(what, "a") as notes:
        notes.write(order + "\\n")


def take(event, context):
    for record in event["Records"]:
        order = record["body"]
        everywhere("kinesis", "put_record", StreamName="ledger", Data=order.encode(), PartitionKey=order)
        everywhere("sns", "publish", TopicArn=os.environ["SHIPPED"], Message=order)
        note("taken", order)


def book(event, context):
    for record in event["Records"]:
        note("booked", base64.b64decode(record["kinesis"]["data"]).decode())


def mail(event, context):
    for record in event["Records"]:
        note("mailed", record["Sns"]["Message"])
"""


class Function:
    """A function under its supervisor, which asks all nodes."""

    def __init__(self, directory, cluster, handler, source):
        self.log = directory / f"{handler}.log"
        self.command = [str(binary()), "functions", "run", handler, "--concurrency", "2", "--timeout", "20", "--on", source]
        for endpoint in cluster.endpoints:
            self.command += ["--endpoint", endpoint]
        self.command += ["--", sys.executable, "-m", "awslambdaric", f"service.{handler}"]
        self.directory = directory
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "LEVADA_"))}
        self.environment |= {
            "AWS_ACCESS_KEY_ID": ACCOUNT,
            "AWS_SECRET_ACCESS_KEY": "any",
            "AWS_REGION": "us-east-1",
            "NODES": ",".join(cluster.endpoints),
            "SHIPPED": SHIPPED,
        }
        self.start()

    def start(self):
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                self.command, cwd=self.directory, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def kill(self):
        self.process.kill()
        self.process.wait()

    def kill_children(self):
        """The function itself dies, and not who looks after it."""
        found = subprocess.run(["pgrep", "-P", str(self.process.pid)], capture_output=True, text=True, check=False)
        for pid in found.stdout.split():
            os.kill(int(pid), signal.SIGKILL)

    def stop(self):
        self.process.terminate()
        self.process.wait(30)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as cluster:
        yield cluster


def client(endpoint, service):
    config = Config(retries={"total_max_attempts": 1}, read_timeout=15)
    return boto3.client(
        service, endpoint_url=endpoint, region_name="us-east-1", aws_access_key_id=ACCOUNT, aws_secret_access_key="any", config=config
    )


def test_each_order_is_done_whoever_dies(cluster, tmp_path):
    (tmp_path / "service.py").write_text(SERVICE)
    first = cluster.endpoints[0]
    sqs, kinesis = client(first, "sqs"), client(first, "kinesis")
    url = sqs.create_queue(QueueName="orders", Attributes={"VisibilityTimeout": "20"})["QueueUrl"]
    kinesis.create_stream(StreamName="ledger", ShardCount=3)
    kinesis.get_waiter("stream_exists").wait(StreamName="ledger")
    sns = client(first, "sns")
    topic = sns.create_topic(Name="shipped")["TopicArn"]
    functions = [
        Function(tmp_path, cluster, handler, source) for handler, source in (("take", ORDERS), ("book", LEDGER), ("mail", SHIPPED))
    ]
    try:
        # A topic has nobody to tell until its function is connected; a queue and a stream keep what they have.
        patience = Patience(WAIT_S)
        while not sns.list_subscriptions_by_topic(TopicArn=topic)["Subscriptions"]:
            assert not patience.is_over(), functions[2].log.read_text()[-2000:]
            time.sleep(0.1)
        sent = set()
        for turn, victim in enumerate(cluster.nodes):
            others = [node for node in cluster.nodes if node is not victim]
            for batch in range(12):
                if batch == 4:
                    victim.kill()
                if batch == 6:
                    functions[turn].kill_children()
                if batch == 8:
                    functions[(turn + 1) % 3].kill()
                    functions[(turn + 1) % 3].start()
                orders = [f"order-{turn}-{batch}-{number}" for number in range(5)]
                entries = [{"Id": str(number), "MessageBody": order} for number, order in enumerate(orders)]
                patience = Patience(WAIT_S)
                while True:
                    # A send whose answer is lost is sent again, and is perhaps there twice: no order may be missing.
                    try:
                        answer = client(others[batch % 2].endpoint, "sqs").send_message_batch(QueueUrl=url, Entries=entries)
                        assert not answer.get("Failed"), answer
                        break
                    except Exception as error:
                        assert not patience.is_over(), error
                sent |= set(orders)
                time.sleep(0.1)
            victim.start()
            cluster.wait_whole()
        patience = Patience(WAIT_S)
        while missing := {
            what: left
            for what in ("taken", "booked", "mailed")
            if (left := sent - set((tmp_path / what).read_text().splitlines() if (tmp_path / what).exists() else []))
        }:
            assert not patience.is_over(), (
                json.dumps({what: sorted(left)[:5] for what, left in missing.items()}),
                [function.log.read_text()[-2000:] for function in functions],
            )
            time.sleep(0.2)
    finally:
        for function in functions:
            function.stop()
