"""Backups to a real S3 server: outages, damaged objects, tiered data, and the documented commands."""

import contextlib
import io
import os
import re
import types

import pytest
from support import panics
from support.backups import PLAINTEXT, Dataset, back_up, continuous, listed, restored, small_cluster, wait_for_backup
from support.boto import client
from support.nodes import ROOT, binary, free_ports
from support.operate import eventually, levada, refused, status
from support.programs import Program
from support.repair import unrepaired, wait_for_target, wait_repaired
from support.s3_server import BUCKET, SECRET, S3Server
from support.store import Store

KEY = {"LEVADA_ENCRYPTION_KEY": "5a" * 32}


@pytest.fixture(scope="module")
def s3():
    with S3Server() as server:
        yield server


@pytest.fixture
def node():
    with small_cluster() as cluster:
        yield cluster.nodes[0]


def test_damaged_objects_are_named_and_replaced(s3, node, tmp_path):
    url, env = f"s3://{BUCKET}/damaged", s3.environment
    data = Dataset(node, "stream").add(node, 200)
    back_up(node, url, "--keep", 1, environment=env)
    for damage in ("missing", "truncated", "corrupt"):
        data.add(node, 1)
        back_up(node, url, environment=env)
        packs = s3.objects("damaged/packs/")
        key = max(packs, key=packs.get)
        body = bytearray(s3.get(key))
        body[len(body) // 2] ^= 1
        if damage == "missing":
            s3.delete(key)
        else:
            s3.put(key, bytes(body[:100] if damage == "truncated" else body))
        error = refused("restore", url, "--data", tmp_path / "no", environment=env)
        assert key in error and damage in error
        assert not (tmp_path / "no").exists()
        flags = ["--verify"] if damage == "corrupt" else []
        assert key in back_up(node, url, *flags, environment=env)["stderr"]
        with restored(url, environment=env) as new:
            data.check(new)


def test_verify_replaces_a_corrupt_object_when_another_writer_finishes_first(node):
    data = Dataset(node, "stream").add(node, 200)
    with Store() as store:
        url, env, once = "s3://backups/set", store.environment, iter([True])
        back_up(node, url, environment=env)
        ((key, body),) = store.bodies("set/packs/").items()
        corrupt = bytearray(body)
        corrupt[len(body) // 2] ^= 1
        store.client().put_object(Bucket="backups", Key=key, Body=bytes(corrupt))

        def overtake(request):
            if request["REQUEST_METHOD"] == "PUT" and "/manifests/" in request["PATH_INFO"] and next(once, False):
                back_up(node, url, environment=env)

        store.door = overtake
        assert back_up(node, url, "--verify", environment=env)["id"] == "3"
        with restored(url, environment=env) as new:
            data.check(new)


@pytest.mark.slow
def test_a_backup_that_expires_while_it_is_read_is_not_reported_as_damaged(node, tmp_path):
    with Store() as store:
        url, env = "s3://backups/set", store.environment
        for _ in range(2):
            back_up(node, url, "--keep", 2, environment=env)

        def expire_on_read(number):
            once = iter([True])

            def hook(request):
                if request["PATH_INFO"].endswith(f"/manifests/{number:012}") and next(once, False):
                    back_up(node, url, environment=env)

            store.door = hook

        expire_on_read(1)
        error = refused("restore", url, "--backup", 1, "--data", tmp_path / "no", environment=env)
        expire_on_read(2)
        assert [(backup["id"], backup["error"]) for backup in listed(url, env)] == [("3", None)], error
        assert "backup 1 expired during the restore" in error


def test_wrong_settings_stop_a_continuous_backup(s3, node):
    for url, variables, cause in (
        ("S3://absent/x", {}, "does not exist"),
        ("gs://bucket/x", {}, "unsupported backup location"),
        (f"s3://{BUCKET}/x", {"AWS_SECRET_ACCESS_KEY": "wrong"}, "rejected the credentials"),
    ):
        error = refused("backup", url, "--continuous", endpoint=node.endpoint, environment=s3.environment | variables)
        assert cause in error and SECRET not in error


@pytest.mark.slow
def test_lost_responses_and_a_store_without_conditional_writes(node):
    data, seen = Dataset(node, "stream").add(node, 100), set()

    def is_first_put(request):
        is_first = request["REQUEST_METHOD"] == "PUT" and request["PATH_INFO"] not in seen
        seen.add(request["PATH_INFO"])
        return is_first

    def drop_condition(request):
        request.pop("HTTP_IF_NONE_MATCH", None)

    with Store() as store:
        url, env = "s3://backups/set", store.environment
        store.loses = is_first_put
        assert back_up(node, url, environment=env)["id"] == "1"
        store.door = drop_condition
        assert "If-None-Match" in refused("backup", url, "--continuous", endpoint=node.endpoint, environment=env)
        with restored(url, environment=env) as new:
            data.check(new)


@pytest.mark.parametrize("store_fails", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_continuous_backup_survives_outages(s3, node, tmp_path, store_fails):
    prefix = f"outages-{store_fails}"
    url = f"s3://{BUCKET}/{prefix}"
    data = Dataset(node, "stream").add(node, 200)
    with continuous(node, url, tmp_path / "log", environment=s3.environment) as program:
        program.says("is complete")
        (s3.stop if store_fails else node.kill)()
        try:
            eventually(lambda: "backup failed" in program.log(), 180)
        finally:
            (s3 if store_fails else node).start()
        data.add(node, 100)
        vanished = min(s3.objects(f"{prefix}/packs/"))
        s3.delete(vanished)
        wait_for_backup(program)
        assert vanished in program.log()
    with restored(url, environment=s3.environment) as new:
        data.check(new)


@pytest.mark.slow
def test_continuous_backups_complete_during_a_repair(s3, tmp_path):
    settings = {"LEVADA_PARTITIONS": "1", "LEVADA_PEERS_REPAIR_AFTER_SECS": "3", "LEVADA_PEERS_REPAIR_MIB_PER_SEC": "1"}
    url, env = f"s3://{BUCKET}/repair", s3.environment
    with small_cluster(4, settings) as cluster:
        wait_repaired(cluster.nodes)
        levada("cluster", "wait", endpoint=cluster.nodes[0].endpoint)
        cluster.wait_whole()
        nodes = {status(node)["node"]: node for node in cluster.nodes}
        partition = status(cluster.nodes[0])["partitions"][1]
        # The backup uses the repair target, which first has no replica, then a partial one, then a complete one.
        (target,) = (node for name, node in nodes.items() if name not in partition["set"])
        data = Dataset(target, "stream", 30_000).add(target, 800)
        with continuous(target, url, tmp_path / "log", environment=env) as program:
            program.says("is complete")
            nodes.pop(partition["leader"]).kill()
            live = list(nodes.values())
            assert wait_for_target(live) is target
            data.add(target, 20)
            wait_for_backup(program)
            during_repair = listed(url, env)[-1]["id"]
            assert unrepaired(live), "no backup completed during the repair"
            wait_repaired(live)
            data.add(target, 20)
            wait_for_backup(program)
            assert "copying all data again" not in program.log()
    for flags, count in ((["--backup", during_repair], 820), ([], 840)):
        with restored(url, *flags, environment=env) as new:
            data.check(new, count)


def tiering(s3, prefix):
    return s3.node_environment | {"LEVADA_TIERING_URL": f"s3://{BUCKET}/{prefix}", "LEVADA_TIERING_LOCAL_BYTES": "0", "LEVADA_TIERING_DELETE_DELAY_SECS": "0"}


def is_data_object(key):
    return re.search(r"/\d{17}-", key)


def wait_until_tiered(node, at_least_bytes):
    def metric(name):
        return float(re.search(rf"^levada_tiering_{name} (\S+)", node.text("/metrics", 60), re.MULTILINE)[1])

    eventually(lambda: metric("object_bytes") > at_least_bytes and metric("local_bytes") == 0, 120)


@pytest.mark.parametrize("key", [{}, pytest.param(KEY, marks=pytest.mark.slow)])
def test_tiered_data_is_restored_without_its_bucket(s3, tmp_path, key):
    prefix = f"tier-{len(key)}"
    with small_cluster(1, key) as cluster:
        (node,) = cluster.nodes
        # Written first, so that one object has several pieces.
        data = Dataset(node, "stream", 20_000).add(node, 150)
        node.environment |= tiering(s3, prefix)
        wait_until_tiered(node.upgrade(), 2_500_000)
        levada("backup", tmp_path / "full", endpoint=node.endpoint)
        first = back_up(node, tmp_path / "set")
        objects = s3.objects(f"{prefix}/")
        for name in objects:
            s3.delete(name)
        # Objects that are already in the backup are not read again.
        data.add(node, 1)
        assert back_up(node, tmp_path / "set")["uploaded_bytes"] < first["bytes"] * 0.05
    for backup, count in (("full", 150), ("set", 151)):
        with restored(tmp_path / backup, environment=key) as new:
            data.check(new, count)
        settings = tiering(s3, f"{prefix}-{backup}") | {"LEVADA_TIERING_LOCAL_BYTES": "1GB"}
        with restored(tmp_path / backup, environment=key | settings) as new:
            data.check(new, count)
        uploaded = b"".join(map(s3.get, s3.objects(f"{prefix}-{backup}/")))
        assert len(uploaded) > 2_500_000
        assert (PLAINTEXT.encode() in uploaded) == (not key)


@pytest.mark.slow
def test_tiered_objects_may_be_deleted_during_a_backup(s3, tmp_path):
    with small_cluster(1, tiering(s3, "expiring")) as cluster, Store() as store:
        (node,) = cluster.nodes
        queue = Dataset(node, "queue").add(node, 10)
        Dataset(node, "stream", 30_000).add(node, 2_200)
        wait_until_tiered(node, 65_000_000)
        kinesis, deletions = client("kinesis", node.endpoint), iter(["data"])

        def delete_at_first_pack(request):
            if "/packs/" in request["PATH_INFO"] and (name := next(deletions, None)):
                # The connection would time out while the body is unread.
                request["wsgi.input"] = io.BytesIO(request["wsgi.input"].read(int(request["CONTENT_LENGTH"])))
                kinesis.delete_stream(StreamName=name)
                eventually(lambda: not any(map(is_data_object, s3.objects("expiring/"))), 150)

        store.door = delete_at_first_pack
        assert back_up(node, "s3://backups/set", environment=store.environment)["bytes"] < 60_000_000
        for settings in ({}, tiering(s3, "expired")):
            with restored("s3://backups/set", environment=store.environment | settings) as new:
                queue.check(new)
        assert not any(map(is_data_object, s3.objects("expired/")))


def commands(page, s3, safe):
    """A page's shell blocks, for the test's bucket and the directory of its key."""
    text = (ROOT / "docs/operations" / page).read_text().replace("/safe/", f"{safe}/")
    text = text.replace("https://s3.example.com", s3.endpoint).replace("s3://backups/", f"s3://{BUCKET}/")
    # Doctor may warn about the machine's free space.
    text = re.sub(r"^(levada doctor.*)", r"\1 || [ $? = 3 ]", text, flags=re.MULTILINE)
    return re.findall(r"^```sh\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)


@contextlib.contextmanager
def shell(script, directory, s3, endpoint):
    """Runs a script. Its background processes live until the block ends."""
    (directory / "bin").mkdir(parents=True)
    (directory / "bin/levada").symlink_to(binary())
    env = s3.environment | {"LEVADA_ENDPOINT": endpoint, "PATH": f"{directory}/bin:{os.environ['PATH']}"}
    program = Program(["bash", "-euxc", script], panics.watch(directory / "log"), cwd=directory, env=env)
    try:
        assert program.process.wait(300) == 0
        yield program
    finally:
        program.kill()
        print(program.log())


def test_the_backups_page(s3, node, tmp_path):
    data = Dataset(node, "queue").add(node, 10)
    with shell("".join(commands("backups.md", s3, tmp_path)), tmp_path, s3, node.endpoint) as program:
        assert "backup 1 contains all data" in program.log()
    with restored(f"s3://{BUCKET}/nightly", "--key-file", tmp_path / "backup.key", environment=s3.environment) as new:
        data.check(new)


def test_the_lost_site_runbook(s3, tmp_path):
    prepare, *procedure = commands("lost-site.md", s3, tmp_path)
    with small_cluster(3) as site:
        node = site.nodes[0]
        datasets = [Dataset(node, kind).add(node, 80) for kind in ("queue", "fifo", "stream", "table")]
        client("s3", node.endpoint).create_bucket(Bucket="documents")
        with shell(prepare, tmp_path / "old", s3, node.endpoint) as program:
            eventually(lambda: "is complete" in program.log())
    ports = dict(zip(("4566", "4567", "4568", "7101", "7102", "7103"), free_ports(6), strict=True))
    script = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda port: str(ports[port[0]]), "".join(procedure))
    with shell(script, tmp_path / "new", s3, f"http://127.0.0.1:{ports['4566']}") as program:
        eventually(lambda: "secondary is complete" in program.log())
        third = types.SimpleNamespace(endpoint=f"http://127.0.0.1:{ports['4568']}")
        assert len(status(third)["members"]) == 3
        for data in datasets:
            data.check(third)
        client("s3", third.endpoint).head_bucket(Bucket="documents")
