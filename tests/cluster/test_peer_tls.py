"""Nodes that speak TLS to each other: who is let in, and how a cluster is switched over while it is in use."""

import json
import re
import shutil
import socket
import ssl
import subprocess
from contextlib import closing, suppress

import pytest
from support.aws import receive_all, sqs_client
from support.nodes import Cluster, Node, free_ports
from support.operate import address, check, eventually, levada, refused, wait_for_sends
from support.sqs import ENFORCED
from support.workload import Load


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    """A directory with what `levada certs create` makes for three nodes."""
    directory = tmp_path_factory.mktemp("certs")
    levada("certs", "create", "--out", directory, "n1", "n2", "n3")
    levada("certs", "create", "--out", directory, "--name", "some-application", "guest")
    return directory


def speak_tls(node, certificates, **more):
    """What a node is started with to speak TLS to the others."""
    files = {"CERTIFICATE": f"n{node.number}.pem", "KEY": f"n{node.number}.key", "CA": "ca.pem"}
    node.environment |= {f"LEVADA_PEERS_TLS_{name}": str(certificates / file) for name, file in files.items()}
    node.environment |= more


def shakes_hands(node, certificates, who=None):
    """Whether a program gets a word from the port for nodes, with some certificate or none."""
    context = ssl.create_default_context(cafile=certificates / "ca.pem")
    if who:
        context.load_cert_chain(certificates / f"{who}.pem", certificates / f"{who}.key")
    try:
        with socket.create_connection(("127.0.0.1", node.peer_port), timeout=10) as plain:
            with context.wrap_socket(plain, server_hostname="levada-peers") as link:
                # The preface of HTTP/2 and its settings, to which a server answers with its own.
                link.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0")
                return bool(link.recv(9))
    except (ssl.SSLError, ConnectionError):
        return False


def test_only_nodes_are_let_in(certificates):
    cluster = Cluster(3, partitions=6)
    for node in cluster.nodes:
        speak_tls(node, certificates)
    with cluster:
        first, second, third = (sqs_client(endpoint) for endpoint in cluster.endpoints)
        url = first.create_queue(QueueName="over-tls")["QueueUrl"]
        for client in (first, second, third):
            client.send_message(QueueUrl=url, MessageBody="x")
        receive_all(third, url, 3)
        node = cluster.nodes[0]
        assert shakes_hands(node, certificates, "n2")
        assert not shakes_hands(node, certificates, "guest")
        assert not shakes_hands(node, certificates)
        with socket.create_connection(("127.0.0.1", node.peer_port), timeout=10) as plain:
            plain.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0")
            # An alert of TLS at most, and the end.
            assert len(plain.recv(100)) < 9


def openssl(directory, words):
    subprocess.run(["openssl", *words.split()], cwd=directory, check=True, capture_output=True)


def issue(directory, name, serial):
    """A key and a certificate for a node, by the authority in the directory."""
    (directory / "uses").write_text("subjectAltName=DNS:levada-peers\nextendedKeyUsage=serverAuth,clientAuth\n")
    openssl(directory, f"req -newkey rsa:2048 -nodes -subj /CN={name} -keyout {name}.key -out asked.csr")
    openssl(directory, f"x509 -req -in asked.csr -CA ca.pem -CAkey ca.key -set_serial {serial} -days 2 -extfile uses -out {name}.pem")


def serial_shown(node, directory):
    """That of the certificate at the port for nodes."""
    context = ssl.create_default_context(cafile=directory / "ca.pem")
    with socket.create_connection(("127.0.0.1", node.peer_port), timeout=10) as plain:
        with context.wrap_socket(plain, server_hostname="levada-peers") as link:
            return int(link.getpeercert()["serialNumber"], 16)


@pytest.mark.slow
def test_certificates_of_openssl_are_taken_and_renewed_without_a_restart(tmp_path):
    uses = "-addext keyUsage=critical,keyCertSign"
    openssl(tmp_path, f"req -x509 -newkey rsa:2048 -nodes -subj /CN=site -days 2 {uses} -keyout ca.key -out ca.pem")
    cluster = Cluster(3, partitions=6)
    for node in cluster.nodes:
        issue(tmp_path, f"n{node.number}", serial=node.number)
        speak_tls(node, tmp_path)
    with cluster:
        first, second, _ = cluster.nodes
        assert serial_shown(first, tmp_path) == 1
        issue(tmp_path, "n1", serial=11)
        eventually(lambda: serial_shown(first, tmp_path) == 11, timeout_s=90)
        # Its links are made anew, to the renewed certificate.
        second.stop()
        second.start()
        cluster.wait_whole()
        url = sqs_client(first.endpoint).create_queue(QueueName="renewed")["QueueUrl"]
        sqs_client(first.endpoint).send_message(QueueUrl=url, MessageBody="x")
        receive_all(sqs_client(second.endpoint), url, 1)


def accepts_plaintext(node):
    with socket.create_connection(("127.0.0.1", node.peer_port), timeout=30) as plain, suppress(ConnectionError):
        plain.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        # An HTTP/2 SETTINGS frame starts with a zero byte, and a TLS alert does not.
        return plain.recv(1) == b"\0"
    return False


def reachable_cluster(**environment):
    cluster = Cluster(3, partitions=2)
    for node in cluster.nodes:
        node.environment |= ENFORCED | {"LEVADA_PEERS_LISTEN": f"0.0.0.0:{node.peer_port}", "LEVADA_PEERS_ADDRESS": address(node)} | environment
    return cluster


def assert_rejects_a_stranger(cluster, binary=None, **environment):
    """Puts a node with an empty directory at the third member's address."""
    first, _, third = cluster.nodes
    members = first.document("/_levada/status")["members"]
    third.kill()
    third.wipe()
    third.binary, third.environment, logged = binary, environment, len(third.log_text())
    third.launch()
    eventually(lambda: "waiting for the other nodes" in third.log_text()[logged:], said=cluster.logs)
    assert "rejected a connection to peers.listen" in cluster.logs(1_000)
    assert third.status("/health/ready") == 503 and json.loads((third.data_dir / "node.json").read_text())["cluster_id"] is None
    assert [member["node"] for member in first.document("/_levada/status")["members"]] == [member["node"] for member in members]


def test_a_reachable_cluster_starts_only_with_the_secret_that_it_asks_for(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with closing(reachable_cluster()) as cluster:
        first, _, third = cluster.nodes
        assert first.launch().ends_within(60) and first.process.returncode == 1 and not first.data_dir.exists()
        levada(*re.search(r"^  levada (.*)", first.log_text(), re.MULTILINE)[1].split())
        secret = tmp_path / "peer.secret"
        assert secret.stat().st_mode & 0o077 == 0 and "already exists" in refused("certs", "secret")
        for node in cluster.nodes:
            node.environment["LEVADA_PEERS_SECRET_FILE"] = str(secret)
        first.launch().wait_for("/health/live")
        eventually(lambda: "waiting for the other nodes" in first.log_text())
        assert not accepts_plaintext(first), "while the cluster is being created"
        cluster.start()
        settings = third.environment
        assert_rejects_a_stranger(cluster, LEVADA_PEERS_SECRET="x" * 32)
        assert "same peer secret" in third.log_text() and secret.read_text().strip() not in cluster.logs(1_000)
        third.kill()
        third.environment = settings
        cluster.start()


@pytest.mark.parametrize("credential", ["secret", pytest.param("certificates", marks=pytest.mark.slow)])
def test_a_running_cluster_requires_tls_after_one_round_of_restarts(certificates, credential):
    with Cluster(3, partitions=2) as cluster:
        first, _, last = cluster.nodes
        url = sqs_client(first.endpoint).create_queue(QueueName="orders")["QueueUrl"]
        for node in cluster.nodes:
            if node is last:
                eventually(lambda: f"or remove them: {address(last)}\n" in levada("doctor", endpoint=last.endpoint, check=False).stdout)
                assert accepts_plaintext(first)
            node.stop()
            sqs_client(cluster.nodes[node.number % 3].endpoint).send_message(QueueUrl=url, MessageBody=f"{node.number}")
            if credential == "secret":
                node.environment["LEVADA_PEERS_SECRET"] = "s" * 32
            else:
                speak_tls(node, certificates, LEVADA_PEERS_TLS_ALLOW_PLAIN="true")
            cluster.start()
        eventually(lambda: not any(map(accepts_plaintext, cluster.nodes)), said=cluster.logs)
        assert sorted(message["Body"] for message in receive_all(sqs_client(last.endpoint), url, 3)) == ["1", "2", "3"]
        # Without its peers, a node cannot check them again.
        eventually(lambda: (first.data_dir / "tls/peers-authenticated").exists())
        for node in cluster.nodes:
            node.kill()
        logged = len(first.log_text())
        first.launch()
        eventually(lambda: "cannot reach a peer" in first.log_text()[logged:], said=cluster.logs)
        assert not accepts_plaintext(first)


def test_a_released_cluster_is_closed_by_an_upgrade_under_load_and_can_roll_back(last_binary, certificates):
    cluster = reachable_cluster()
    for node in cluster.nodes:
        node.binary = last_binary

    def restart(node, binary=None):
        node.upgrade(binary)
        cluster.wait_whole()
        wait_for_sends(load)

    with cluster:
        with Load(cluster.endpoints, "closing", think_s=0.1, workers=2, stream=True) as load:
            first, second, third = cluster.nodes
            for node in cluster.nodes:
                node.environment["LEVADA_PEERS_SECRET"] = "s" * 32
            # Every node has run the new version after the fourth step, but not at the same time.
            for node, binary in ((first, None), (second, None), (first, last_binary), (third, None)):
                restart(node, binary)
            assert all(map(accepts_plaintext, cluster.nodes))
            restart(first)
            eventually(lambda: not any(map(accepts_plaintext, cluster.nodes)), said=cluster.logs)
            wait_for_sends(load)

            for node in cluster.nodes:
                speak_tls(node, certificates)
                restart(node)
            restart(first, last_binary)
            check(load, cluster)
        assert_rejects_a_stranger(cluster, last_binary)


@pytest.mark.slow
def test_a_node_with_a_new_ca_forms_a_majority_with_one_that_has_the_old_ca(certificates, tmp_path):
    renewed = shutil.copytree(certificates, tmp_path / "renewed")
    levada("certs", "create", "--out", tmp_path / "new", "n1")
    cluster = Cluster(3, partitions=2)
    first, second, third = cluster.nodes
    for node in cluster.nodes:
        speak_tls(node, renewed if node is first else certificates)
    with cluster:
        shutil.copytree(tmp_path / "new", renewed, dirs_exist_ok=True)
        eventually(lambda: "the CA for nodes has changed" in first.log_text(), timeout_s=120)
        second.kill()
        third.kill()
        second.launch().wait_for("/health/serving")
        assert sqs_client(second.endpoint).create_queue(QueueName="connected")["QueueUrl"]
        assert shakes_hands(first, tmp_path / "new", "n1")


@pytest.mark.parametrize(("days", "expiring"), [(0, 1), (365, 0)])
def test_a_running_node_reports_an_expiring_certificate(tmp_path, days, expiring):
    levada("certs", "create", "--out", tmp_path / "valid", "n1")
    shutil.copy(tmp_path / "valid/n1.key", tmp_path)
    subprocess.run(["openssl", "x509", "-in", "valid/n1.pem", "-signkey", "n1.key", "-days", str(days), "-out", "n1.pem"], cwd=tmp_path, check=True)
    shutil.copy(tmp_path / "n1.pem", tmp_path / "ca.pem")
    port, peer_port, tls_port = free_ports(3)
    node = Node(tmp_path / "n1", port, peer_port, [f"127.0.0.1:{peer_port}"])
    speak_tls(node, tmp_path, LEVADA_HTTP_TLS_LISTEN=str(tls_port), LEVADA_HTTP_TLS_CERTIFICATE=str(tmp_path / "n1.pem"), LEVADA_HTTP_TLS_KEY=str(tmp_path / "n1.key"))
    try:
        findings, metrics = levada("doctor", endpoint=node.start().endpoint, check=False).stdout, node.text("/metrics")
        for setting in ("http.tls.certificate", "peers.tls.certificate", "peers.tls.ca"):
            assert (f"the certificate in {setting} has expired" in findings) == expiring
            assert f'levada_certificate_expiring{{setting="{setting}"}} {expiring}' in metrics
    finally:
        node.kill()
