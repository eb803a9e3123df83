"""Running invocations survive drains and restarts, and the work of a crashed node is retried whatever the function's timeout."""

import json
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.aws import arn_of, attributes, client, eventually, receive_all
from support.backups import small_cluster
from support.hosted import FunctionHost, deploy, invoke
from support.operate import address, leads, levada

# Records its start, and runs until the file `finish` exists.
HANDLER = """
import os, pathlib, time
directory = pathlib.Path(os.environ["DIRECTORY"])
def handler(event, context):
    name = event if isinstance(event, str) else event["Records"][0]["body"]
    with open(directory / "started", "a") as started:
        started.write(name + "\\n")
    while not (directory / "finish").exists():
        time.sleep(0.05)
    return name
"""
# Far below the function's timeout and the queue's visibility timeout.
WAIT_S = 60


class Application:
    """A function with a queue mapping, whose asynchronous results go to another queue."""

    def __init__(self, cluster, directory):
        self.cluster, self.directory = cluster, directory
        self.api, self.sqs = client("lambda", cluster.endpoints[0], read_timeout=WAIT_S), client("sqs", cluster.endpoints[0])
        (directory / "started").touch()
        self.name = deploy(self.api, {"app.py": HANDLER}, Timeout=900, Environment={"Variables": {"DIRECTORY": str(directory)}})
        self.source, self.results = (
            self.sqs.create_queue(QueueName=name, Attributes={"VisibilityTimeout": "5400"})["QueueUrl"] for name in ("source", "results")
        )
        results = {"Destination": arn_of(self.sqs, self.results)}
        self.api.put_function_event_invoke_config(
            FunctionName=self.name, MaximumRetryAttempts=0, DestinationConfig={"OnSuccess": results, "OnFailure": results}
        )
        self.api.create_event_source_mapping(FunctionName=self.name, EventSourceArn=arn_of(self.sqs, self.source), BatchSize=1)

    def host(self):
        return FunctionHost(self.directory, self.cluster.endpoints, "--concurrency=8", "--sandbox=off")

    def started(self):
        return sorted((self.directory / "started").read_text().split())

    def start_work(self):
        (self.directory / "finish").unlink(missing_ok=True)
        (self.directory / "started").write_text("")
        self.api.invoke(FunctionName=self.name, InvocationType="Event", Payload='"event"')
        self.sqs.send_message(QueueUrl=self.source, MessageBody="message")
        eventually(lambda: self.started() == ["event", "message"], WAIT_S)

    def finish(self):
        (self.directory / "finish").touch()

    def expect_success(self):
        [result] = receive_all(self.sqs, self.results, 1, WAIT_S)
        assert json.loads(result["Body"])["requestContext"]["condition"] == "Success"
        counts = ("ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible")
        eventually(lambda: set(attributes(self.sqs, self.source, *counts).values()) == {"0"}, WAIT_S)


@pytest.fixture
def app(tmp_path):
    # With one partition, one node has all the work.
    with small_cluster(3, {"LEVADA_PARTITIONS": "1"}) as cluster:
        # Otherwise the balancer could move the leader away from the node that waits for the results.
        transfer(cluster, cluster.nodes[0])
        yield Application(cluster, tmp_path)


def owner(cluster):
    statuses = ((node, node.document("/_levada/status")) for node in cluster.nodes if node.alive())
    return next((node for node, status in statuses if status and status["partitions"][1]["leader"] == status["node"]), None)


def transfer(cluster, node):
    levada("cluster", "transfer", "--partition=1", "--to", address(node), endpoint=node.endpoint)
    eventually(lambda: owner(cluster) is node)


def test_running_invocations_survive_the_crash_of_their_next_owner(app):
    with app.host():
        app.start_work()
        transfer(app.cluster, app.cluster.nodes[1])
        app.cluster.nodes[1].kill()
        eventually(lambda: owner(app.cluster))
        app.finish()
        app.expect_success()
        assert app.started() == ["event", "message"]


def test_running_invocations_deliver_their_results_after_drains(app):
    with app.host(), ThreadPoolExecutor() as executor:
        app.start_work()
        response = executor.submit(invoke, app.api, app.name, "request")
        eventually(lambda: "request" in app.started(), WAIT_S)
        for node in app.cluster.nodes:
            levada("cluster", "drain", address(node), endpoint=node.endpoint)
            eventually(lambda node=node: leads(node) == 0)
            levada("cluster", "undrain", address(node), endpoint=node.endpoint)
        app.finish()
        assert response.result() == "request"
        app.expect_success()
        assert app.started() == ["event", "message", "request"]


def test_a_stopping_node_waits_for_its_invocations(app):
    with app.host():
        app.start_work()
        node = eventually(lambda: owner(app.cluster))
        node.signal(signal.SIGTERM)
        eventually(lambda: owner(app.cluster) not in (None, node))
        app.finish()
        assert node.process.wait(WAIT_S) == 0
        node.start()
        app.expect_success()
        assert app.started() == ["event", "message"]


@pytest.mark.parametrize("method", ["kill", pytest.param("stop", marks=pytest.mark.slow)])
def test_unfinished_work_is_retried_by_the_next_owner(app, method):
    with app.host():
        app.start_work()
        node = eventually(lambda: owner(app.cluster))
        getattr(node, method)()
        eventually(lambda: app.started() == ["event", "event", "message", "message"], WAIT_S)
        node.start()
        app.finish()
        app.expect_success()


def test_the_work_of_a_crashed_host_is_retried(app):
    with app.host():
        app.start_work()
    app.finish()
    with app.host():
        app.expect_success()


def test_a_cold_start_does_not_use_up_the_visibility_timeout(tmp_path):
    with small_cluster() as cluster, FunctionHost(tmp_path, cluster.endpoints, "--sandbox=off"):
        app = Application(cluster, tmp_path)
        app.finish()
        environment = {"Variables": {"DIRECTORY": str(tmp_path)}}
        name = deploy(app.api, {"app.py": HANDLER + "time.sleep(6)"}, Timeout=3, Environment=environment)
        settings = {"FifoQueue": "true", "ContentBasedDeduplication": "true", "VisibilityTimeout": "3"}
        url = app.sqs.create_queue(QueueName="cold.fifo", Attributes=settings)["QueueUrl"]
        app.api.create_event_source_mapping(FunctionName=name, EventSourceArn=arn_of(app.sqs, url), BatchSize=1)
        for body in "ab":
            app.sqs.send_message(QueueUrl=url, MessageBody=body, MessageGroupId="group")
        eventually(lambda: "b" in app.started(), WAIT_S)
        assert app.started() == ["a", "b"]
