"""The first minute with `levada`: what people type before they read, and what they are told.

Each process runs in a directory of its own and on ports of its own.
"""

import json
import os
import pty
import re
import select
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from contextlib import contextmanager

import pytest
from support import panics
from support.aws import sqs_client
from support.endpoints import HttpEndpoint
from support.nodes import Node, Patience, binary, free_ports
from support.operate import levada

CLEAN = {k: v for k, v in os.environ.items() if not k.startswith(("LEVADA_", "AWS_"))}
READY_TIMEOUT_S = 60


class Started:
    """A process that somebody has started in a directory, and what it has said."""

    def __init__(self, directory, port, process, log):
        self.directory, self.process, self.log = directory, process, log
        self.node = Node(directory / "asked", port)  # asked by its port alone
        patience = Patience(READY_TIMEOUT_S)
        while self.node.status("/health/ready") != 200:
            assert process.poll() is None and not patience.is_over(), self.said()
            time.sleep(0.01)

    def said(self):
        return self.log.read_text()


@contextmanager
def serving(tmp_path, port, *words, environment=None):
    """`levada serve WORDS` until the block ends; it must be ready at the port."""
    log = tmp_path / "said"
    log.unlink(missing_ok=True)
    with open(panics.watch(log), "wb") as out:
        process = subprocess.Popen(
            [str(binary()), "serve", *words], cwd=tmp_path, env=CLEAN | (environment or {}), stderr=out, stdout=out
        )
    try:
        yield Started(tmp_path, port, process, log)
    finally:
        process.terminate()
        process.wait(20)


def refused(tmp_path, *words, environment=None, code=1):
    """Runs `levada WORDS`, which must fail, and gives what was said last."""
    done = subprocess.run(
        [str(binary()), *map(str, words)],
        cwd=tmp_path,
        env=CLEAN | (environment or {}),
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == code, done.stdout + done.stderr
    return done.stderr.strip().splitlines()[-1]


# ---- where it listens, and where its data is


@pytest.mark.parametrize("written", ["{}", ":{}", "0.0.0.0:{}", "localhost:{}", "127.0.0.1:{}"])
def test_an_address_is_taken_as_people_write_it(tmp_path, written):
    (port,) = free_ports(1)
    words = ("--listen", written.format(port), "--data", "here")
    with serving(tmp_path, port, *words, environment={"LEVADA_AUTH": "open"}) as node:
        queue = sqs_client(node.node.endpoint).create_queue(QueueName="first")["QueueUrl"]
        assert queue.endswith(f":{port}/000000000000/first")
        assert (tmp_path / "here" / "node.json").exists() and not (tmp_path / "levada-data").exists()


def test_a_host_may_be_named_wherever_an_address_is_taken(tmp_path):
    http, tls, peers = free_ports(3)
    environment = {
        "LEVADA_HTTP_LISTEN": f"localhost:{http}",
        "LEVADA_HTTP_TLS_LISTEN": f"localhost:{tls}",
        "LEVADA_HTTP_TLS_SELF_SIGNED": "yes",
        "LEVADA_PEERS_LISTEN": f"localhost:{peers}",
        "LEVADA_PEERS_MEMBERS": f"localhost:{peers}",
    }
    with serving(tmp_path, http, environment=environment) as node:
        (member,) = node.node.document("/_levada/status")["members"]
        assert member["peer_address"] == f"localhost:{peers}"


def test_an_option_comes_before_a_variable_and_a_variable_before_the_file(tmp_path):
    file, variable, option = free_ports(3)
    (tmp_path / "node.toml").write_text(f'data_dir = "of-file"\nregion = "eu-west-1"\n[http]\nlisten = "0.0.0.0:{file}"\n')
    environment = {"LEVADA_HTTP_LISTEN": str(variable), "LEVADA_DATA_DIR": "of-variable"}
    words = ("--config", "node.toml", "--port", str(option))
    with serving(tmp_path, option, *words, environment=environment) as node:
        assert f"http=0.0.0.0:{option}" in node.said(), "a port alone leaves the address"
        assert (tmp_path / "of-variable" / "node.json").exists()


def test_a_call_that_comes_while_it_starts_waits_for_it(tmp_path):
    (port,) = free_ports(1)
    with open(panics.watch(tmp_path / "log"), "wb") as log:
        process = subprocess.Popen([str(binary()), "serve", "--port", str(port)], cwd=tmp_path, env=CLEAN, stderr=log)
    try:
        # As soon as the port is open; the client tries once.
        patience = Patience(READY_TIMEOUT_S)
        while True:
            assert process.poll() is None and not patience.is_over()
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    break
        client = sqs_client(f"http://127.0.0.1:{port}")
        assert client.create_queue(QueueName="early")["QueueUrl"].endswith("/early")
    finally:
        process.terminate()
        process.wait(20)


# ---- what cannot start says why in a sentence, and what to do


def test_what_is_taken_or_forbidden_is_said_in_a_sentence(tmp_path):
    port, other = free_ports(2)
    with serving(tmp_path, port, "--port", str(port)):
        said = refused(tmp_path, "serve", "--port", port)
        assert f"port {port} is already in use" in said and "--listen" in said
        said = refused(tmp_path, "serve", "--port", other)
        assert "./levada-data is in use by another process" in said and "use a different data directory" in said
    assert "192.0.2.1 is not an address of this machine" in refused(tmp_path, "serve", "--listen", f"192.0.2.1:{other}")
    (tmp_path / "file").write_text("")
    assert "check that it is a directory" in refused(tmp_path, "serve", "--port", other, "--data", "file")
    assert '--listen is "here:there": expected' in refused(tmp_path, "serve", "--listen", "here:there")


def test_a_directory_of_somebody_else_is_said_in_a_sentence():
    (port,) = free_ports(1)
    # Not pytest's own directory, which nobody else may enter.
    with tempfile.TemporaryDirectory() as directory:
        program = shutil.copy(binary(), directory)
        os.chmod(directory, 0o555)
        command = [program, "serve", "--port", str(port), "--data", f"{directory}/data"]
        nobody = {"user": 65534, "group": 65534, "extra_groups": []} if os.getuid() == 0 else {}
        done = subprocess.run(command, env=CLEAN, capture_output=True, text=True, timeout=60, check=False, **nobody)
    last = done.stderr.strip().splitlines()[-1]
    assert "Permission denied" in last and "writable by this user" in last, done.stderr


# ---- variables


def test_a_misspelt_variable_is_named_once_with_the_one_that_was_meant(tmp_path):
    (port,) = free_ports(1)
    with serving(tmp_path, port, "--port", str(port), environment={"LEVADA_HTTP_LISTN": "x", "LEVADA_DATADIR": "y"}) as node:
        # A busy machine gives a node other things to warn of.
        (said,) = (line for line in node.said().splitlines() if "unknown environment variables" in line)
        assert "WARN" in said
        assert "LEVADA_HTTP_LISTN (did you mean LEVADA_HTTP_LISTEN?)" in said
        assert "LEVADA_DATADIR (did you mean LEVADA_DATA_DIR?)" in said


def test_a_misspelt_level_does_not_silence_the_log(tmp_path):
    (port,) = free_ports(1)
    with serving(tmp_path, port, "--port", str(port), environment={"LEVADA_LOG_LEVEL": "verbose"}) as node:
        assert "log.level is not one of off, error, warn, info, debug, trace" in node.said()
        assert "INFO started" in node.said()


def test_what_kubernetes_sets_for_a_service_of_that_name_is_no_setting(tmp_path):
    (port,) = free_ports(1)
    links = {
        "LEVADA_SERVICE_HOST": "10.96.0.7",
        "LEVADA_SERVICE_PORT": "4566",
        "LEVADA_SERVICE_PORT_HTTP": "4566",
        "LEVADA_PORT": "tcp://10.96.0.7:4566",
        "LEVADA_PORT_4566_TCP": "tcp://10.96.0.7:4566",
        "LEVADA_PORT_4566_TCP_PROTO": "tcp",
        "LEVADA_PORT_4566_TCP_PORT": "4566",
        "LEVADA_PORT_4566_TCP_ADDR": "10.96.0.7",
    }
    with serving(tmp_path, port, "--port", str(port), environment=links) as node:
        assert "unknown environment variables" not in node.said()


# ---- files as people save them


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_a_configuration_is_read_however_it_was_saved(tmp_path, encoding):
    (port,) = free_ports(1)
    text = f'\ufeffdata_dir = "Gr\u00fc\u00dfe"\r\n[http]\r\nlisten = "localhost:{port}"\r\n'
    (tmp_path / "node.toml").write_bytes(text.encode(encoding))
    with serving(tmp_path, port, "--config", "node.toml"):
        assert (tmp_path / "Gr\u00fc\u00dfe" / "node.json").exists()


def test_a_configuration_in_an_older_encoding_is_named(tmp_path):
    (tmp_path / "node.toml").write_bytes('region = "eu-west-1"\ndata_dir = "Gr\u00fc\u00dfe"\n'.encode("latin-1"))
    said = refused(tmp_path, "serve", "--config", "node.toml")
    assert "node.toml: line 2 is not UTF-8" in said and "save the file as UTF-8" in said


# ---- what a person at a terminal sees


def at_a_terminal(tmp_path, port, until, environment=None):
    """Runs a node whose log goes to a terminal until it has said `until`, ends it, and gives all that it said."""
    ours, theirs = pty.openpty()
    process = subprocess.Popen(
        [str(binary()), "serve", "--port", str(port)], cwd=tmp_path, env=CLEAN | (environment or {}), stderr=theirs
    )
    os.close(theirs)
    said, is_told = b"", False
    try:
        # Whoever closes the other end ends it.
        while select.select([ours], [], [], READY_TIMEOUT_S)[0]:
            try:
                said += os.read(ours, 65_536)
            except OSError:
                break
            if until in said and not is_told:
                process.send_signal(signal.SIGINT)
                is_told = True
    finally:
        process.terminate()
        process.wait(20)
        os.close(ours)
    assert is_told and not panics.CRASH.search(said), said
    return said.decode().replace("\r\n", "\n")


def test_a_person_is_told_where_it_is_where_the_data_is_and_what_to_try(tmp_path):
    (port,) = free_ports(1)
    said = at_a_terminal(tmp_path, port, b"Ctrl-C")
    assert f"is ready: SQS, SNS and Kinesis at http://127.0.0.1:{port}\n" in said, said
    assert f"{tmp_path}/levada-data\n" in said
    assert f"aws --endpoint-url http://127.0.0.1:{port} sqs create-queue --queue-name" in said
    assert "not encrypted" in said


def test_a_log_in_json_stays_json_at_a_terminal(tmp_path):
    (port,) = free_ports(1)
    said = at_a_terminal(tmp_path, port, b'"ready"', {"LEVADA_LOG_FORMAT": "json"})
    assert {"started", "ready"} <= {json.loads(line)["message"] for line in said.splitlines()}


# ---- commands with what does not exist


@pytest.fixture(scope="module")
def stranger():
    """A web server that is no node."""
    server = HttpEndpoint(lambda arrived: (404, "<html>nothing here</html>", {}))
    with server:
        yield server.url


COMMANDS = [
    "cluster status",
    "cluster drain n1",
    "queues list",
    "queues show orders",
    "streams list",
    "topics list",
    "lease list",
    "lease show app",
    "backup copy",
    "bench --messages 1 --connections 1",
]


@pytest.mark.parametrize("command", COMMANDS)
def test_a_node_that_is_not_there_is_said_in_words(tmp_path, stranger, command):
    (port,) = free_ports(1)
    said = refused(tmp_path, *command.split(), "--endpoint", f"localhost:{port}")
    assert f"cannot reach a node at localhost:{port}" in said and "start one with `levada serve`" in said
    said = refused(tmp_path, *command.split(), "--endpoint", stranger)
    assert f"the server at {stranger} is not a Levada node" in said
    said = refused(tmp_path, *command.split(), "--endpoint", f"https://localhost:{port}")
    assert f"cannot reach a node at https://localhost:{port}" in said


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("queues show nope", "queue nope does not exist"),
        ("queues peek nope", "queue nope does not exist"),
        ("streams show nope", "stream nope does not exist"),
        ("streams peek nope", "stream nope does not exist"),
        ("topics show nope", "topic nope does not exist"),
        ("lease show nope", "application nope does not exist in us-east-1; run `levada lease list`"),
        ("cluster drain nope", 'unknown cluster member "nope"; the members are n'),
        ("backup /dev/null", "cannot write the backup to /dev/null"),
    ],
)
def test_a_name_that_does_not_exist_is_said_in_words(tmp_path, endpoint, command, words):
    said = refused(tmp_path, *command.split(), "--endpoint", endpoint)
    assert said.startswith("levada: ") and words in said
    assert "Exception" not in said and "failed with" not in said


def test_a_list_with_nothing_in_it_says_where_more_may_be(endpoint):
    elsewhere = {"AWS_REGION": "ap-south-2"}
    for what in ("queues", "streams", "topics"):
        done = levada(what, "list", endpoint=endpoint, environment=elsewhere)
        assert f"no {what} in ap-south-2; select another region with --region" in done.stderr
        assert len(done.stdout.splitlines()) == 1, "the heads of the table"
    done = levada("queues", "list", "nope", endpoint=endpoint)
    assert "no queues whose names begin with nope in" in done.stderr


def test_an_endpoint_may_be_written_without_its_scheme(endpoint):
    assert "ready" in levada("cluster", "status", endpoint=endpoint.removeprefix("http://")).stdout


def test_who_has_read_enough_may_leave(endpoint, queue):
    command = f"set -o pipefail; {binary()} queues list --endpoint {endpoint} | true"
    for _ in range(5):
        done = subprocess.run(["bash", "-c", command], capture_output=True, text=True, env=CLEAN, check=False)
        assert (done.returncode, done.stderr) == (0, "")


# ---- the doctor


def test_the_doctor_does_not_find_a_missing_directory_well(tmp_path):
    done = levada("doctor", "--data", tmp_path / "nope", check=False)
    assert done.returncode == 1 and re.search(r"PROBLEM +data directory .*/nope does not exist", done.stdout), done.stdout
    assert not (tmp_path / "nope").exists()


def test_the_doctor_notes_that_disks_are_in_clear_and_finds_nothing_wrong_with_it(node):
    document = json.loads(levada("doctor", "--endpoint", node.endpoint, "--json", check=False).stdout)
    said = {finding["text"]: finding["severity"] for finding in document["findings"]}
    # The resources of other tests on this node can add notes.
    assert [severity for text, severity in said.items() if "not encrypted" in text] == ["note"]
    # A machine may have little room left; that is another matter.
    worse = set(said.values()) - {"ok", "note"}
    assert document["severity"] == "ok" or worse
