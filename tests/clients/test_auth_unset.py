"""Who is let in where nobody has said it: everybody on a laptop, elsewhere who has a key, and after an upgrade whoever was before."""

import configparser
import tarfile
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from support import operate
from support.aws import refused, sqs_client
from support.nodes import ROOT, Cluster, Node


@pytest.fixture
def node(tmp_path):
    """One node that has not started, and that says nothing of `auth`."""
    cluster = Cluster(1, tmp_path)
    yield cluster.nodes[0]
    cluster.close()


def reachable(node: Node):
    """Has a node listen where other machines can reach it."""
    node.environment["LEVADA_HTTP_LISTEN"] = f"0.0.0.0:{node.http_port}"
    return node


def first_key(node: Node):
    """The root key that a node made."""
    read = configparser.ConfigParser()
    assert read.read(node.data_dir / "root-key"), "there is a key as soon as the node is ready"
    return read["default"]["aws_access_key_id"], read["default"]["aws_secret_access_key"]


def test_a_laptop_is_open_until_others_can_reach_it(node):
    node.start()
    sqs_client(node.endpoint).create_queue(QueueName="mine")
    assert not (node.data_dir / "root-key").exists()
    node.stop()
    reachable(node).start()
    with refused("InvalidClientTokenId", status=403):
        sqs_client(node.endpoint).list_queues()
    assert len(sqs_client(node.endpoint, *first_key(node)).list_queues()["QueueUrls"]) == 1
    node.stop()
    # What was closed no configuration opens, nor another address.
    node.environment = {"LEVADA_AUTH": "open"}
    node.start()
    with refused("InvalidClientTokenId", status=403):
        sqs_client(node.endpoint).list_queues()
    operate.levada("auth", "mode", "open", endpoint=node.endpoint, environment={"LEVADA_DATA_DIR": str(node.data_dir)})
    assert len(sqs_client(node.endpoint).list_queues()["QueueUrls"]) == 1


def test_who_says_open_has_it_open(node):
    reachable(node).environment["LEVADA_AUTH"] = "open"
    node.start()
    sqs_client(node.endpoint).create_queue(QueueName="everybodys")
    assert "auth mode is open and this node is reachable from other machines" in node.log_text()


def test_a_node_behind_a_proxy_enforces(node):
    node.environment["LEVADA_PUBLIC_URL"] = "https://queues.example.com"
    node.start()
    with refused("InvalidClientTokenId", status=403):
        sqs_client(node.endpoint).create_queue(QueueName="unsigned")
    assert sqs_client(node.endpoint, *first_key(node)).create_queue(QueueName="signed")["QueueUrl"].startswith("https://queues.example.com/")
    for path in ("/metrics", "/_levada/status"):
        assert node.status(path) == 200
        with pytest.raises(HTTPError, match="403"):
            urlopen(Request(node.endpoint + path, headers={"Host": "Queues.example.com:443"}))


def test_a_node_does_not_start_in_a_weaker_mode_than_its_setting(node):
    def operator(*words):
        return operate.levada(*words, endpoint=node.endpoint, check=False, environment={"LEVADA_DATA_DIR": str(node.data_dir)})

    node.environment["LEVADA_AUTH"] = "open"
    node.start().stop()
    for mode in ("report", "enforce"):
        node.environment["LEVADA_AUTH"] = mode
        assert node.launch().ends_within(60) and node.process.returncode == 1
        assert f"Run `levada auth mode {mode}`" in node.log_tail(1)

    del node.environment["LEVADA_AUTH"]
    node.start()
    assert operator("auth", "mode", "enforce").returncode == 0
    node.stop()
    node.environment["LEVADA_AUTH"] = "enforce"
    node.start()
    with refused("InvalidClientTokenId", status=403):
        sqs_client(node.endpoint).list_queues()
    operator("auth", "mode", "report")
    assert "the next start will fail" in operator("doctor").stdout


def test_a_node_that_was_away_lets_nobody_in_before_it_has_asked():
    with Cluster(3) as cluster:
        away, *others = cluster.nodes
        sqs_client(others[0].endpoint).create_queue(QueueName="q")
        away.stop()
        key = operate.levada("auth", "root-key", "--json", endpoint=others[0].endpoint).stdout
        assert "secret_access_key" in key
        operate.levada("auth", "mode", "enforce", endpoint=others[0].endpoint)
        for node in others:
            node.stop()
        away.launch()
        away.wait_for("/health/live")
        # What it has of the catalog still says that everybody may call.
        with refused("ServiceUnavailable", status=503):
            sqs_client(away.endpoint).list_queues()
        others[0].launch()
        away.wait_ready()
        with refused("InvalidClientTokenId", status=403):
            sqs_client(away.endpoint).list_queues()


def test_an_upgrade_locks_nobody_out(node):
    """The directory is one that 0.1.0 has written."""
    with tarfile.open(ROOT / "tests/fixtures/format-1/data.tar.xz") as archive:
        archive.extractall(node.directory, filter="data")
    reachable(node).start()
    assert sqs_client(node.endpoint).list_queues()["QueueUrls"]
    assert "auth mode is report: all requests are allowed" in node.log_text()
    page = node.text("/metrics")
    assert 'levada_auth_reported_total 1\n' in page, page
