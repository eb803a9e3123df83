"""The scrubber finds and repairs damage to data that no client reads."""

import itertools
import random
import re

import pytest
from support.buckets import MIB, read
from support.keys import client
from support.nodes import ROOT, Cluster
from support.operate import eventually, levada
from support.scrub import FAST, blocks, fill_until_checkpoint, findings, flip, scrub, scrubber
from support.tiering import Stream

KEY = {"LEVADA_ENCRYPTION_KEY": "ab" * 32}
PAGE = (ROOT / "docs/operations/disk-faults.md").read_text()
BODIES = [f"{number:03}" * 50_000 for number in range(12)]
OBJECT = random.Random(1).randbytes(4 * MIB)
QUEUE, BUCKET, FILLER = "queue 000000000000/us-east-1/orders", "bucket 000000000000/photos", "bucket 000000000000/filler"


def new_cluster(count, environment=None, extra_config=""):
    cluster = Cluster(count, partitions=1, extra_config=extra_config)
    for node in cluster.nodes:
        node.environment |= FAST | (environment or {})
    return cluster


def fill(cluster):
    """Stores a queue, a bucket and a filler, and restarts the nodes so that nothing is cached. Returns the queue's URL."""
    node = cluster.nodes[0]
    sqs, s3 = client(node, "sqs"), client(node, "s3")
    url = sqs.create_queue(QueueName="orders")["QueueUrl"]
    for body in BODIES:
        sqs.send_message(QueueUrl=url, MessageBody=body)
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="a", Body=OBJECT)
    fill_until_checkpoint(cluster)
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    return url


def logs(node):
    """The blocks of each resource, in the order in which the resources were created."""
    return [list(group) for _, group in itertools.groupby(blocks(node), lambda block: block.key[:2])]


def damage_checkpoints(node):
    for path in (node.data_dir / "checkpoints/pages").glob("*.pages"):
        flip(path, 0)


def repaired(states):
    return sorted(state["disk"]["repaired"] for state in states if state["disk"])


def check_repair_waits_for_a_stopped_peer(cluster):
    first, second, third = cluster.nodes
    third.kill()
    for node in (first, second):
        logs(node)[-1][0].damage_payload()
    scrub(first, "--no-wait", succeeds=False)
    for node in (first, second):
        eventually(lambda node=node: findings(node) == [(FILLER, "damaged")] and not scrubber(node)["running"])
    passes = scrubber(first)["passes"]
    cluster.start()
    eventually(lambda: not findings(first) and not findings(second))
    assert (scrubber(first)["passes"], scrubber(first)["repaired"]) == (passes, 1)


def check_damage_on_every_node_is_a_loss(cluster):
    for node in cluster.nodes:
        logs(node)[-1][1].damage_payload()
    scrub(cluster.nodes[0], succeeds=False)
    assert [findings(node) for node in cluster.nodes] == [[(FILLER, "lost")]] * 3
    assert f'levada_scrub_lost{{target="disk",resource="{FILLER}"}} 1' in cluster.nodes[0].text("/metrics")
    client(cluster.nodes[0], "s3").delete_object(Bucket="filler", Key="filler")
    eventually(lambda: not any(map(findings, cluster.nodes)))


@pytest.mark.parametrize("environment", [{}, pytest.param(KEY, marks=pytest.mark.slow)], ids=["plain", "encrypted"])
def test_two_damaged_nodes_are_repaired_and_the_third_can_be_erased(environment):
    with new_cluster(3, environment) as cluster:
        first, second, third = cluster.nodes
        stream = Stream(first)
        # Encrypted blocks are linked only to entries of up to 2 MiB.
        for _ in range(8):
            stream.put(5)
        url = fill(cluster)
        # A block with a damaged header is repaired at startup.
        first.kill()
        logs(first)[1][3].damage_header()
        cluster.start()
        assert scrubber(first)["repaired_total"] == 1
        for number, node in enumerate((first, second)):
            shard, queue, bucket, _ = logs(node)
            assert shard[0].is_linked
            shard[number].damage_payload()
            queue[number].damage_payload()
            bucket[number].damage_header()
            bucket[2].damage_payload()
            linked = min((node.data_dir / "blocks").glob("*.payloads"))
            flip(linked, (3 + 4 * number) * MIB)
            damage_checkpoints(node)
        # The five blocks of an encrypted entry are decrypted together.
        count = 10 if environment else 6
        assert repaired(scrub(third)) == [0, count, count]
        assert repaired(scrub(third)) == [0, 0, 0]

        check_repair_waits_for_a_stopped_peer(cluster)
        check_damage_on_every_node_is_a_loss(cluster)

        third.kill()
        third.wipe()
        cluster.start()
        for node in cluster.nodes:
            stream.check(node)
            assert read(client(node, "s3"), "photos", "a") == OBJECT
        sqs, received = client(third, "sqs"), set()
        while len(received) < len(BODIES):
            messages = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, WaitTimeSeconds=20)["Messages"]
            received |= {message["Body"] for message in messages}
        assert received == set(BODIES)
        assert not any("from a peer's replica" in node.log_text() for node in cluster.nodes), "a read repaired a block"


@pytest.mark.slow
def test_a_single_node_resumes_its_pass_and_names_what_is_lost():
    documented = dict(re.findall(r"```(\w+)\n(.*?)```", PAGE, re.DOTALL))
    with new_cluster(1, extra_config=documented["toml"]) as cluster:
        (node,) = cluster.nodes
        url = fill(cluster)

        def restart(mib_per_sec):
            assert node.stop()
            node.environment["LEVADA_SCRUB_MIB_PER_SEC"] = str(mib_per_sec)
            node.start()

        restart(2)
        scrub(node, "--no-wait")
        eventually(lambda: scrubber(node)["scanned_bytes"] > 6 * MIB)
        queue, bucket, _ = logs(node)
        queue[0].damage_payload()
        passes = scrubber(node)["passes"]
        restart(1024)
        eventually(lambda: scrubber(node)["passes"] == passes + 1)
        assert findings(node) == [], "the pass started from the beginning"

        bucket[0].damage_payload()
        damage_checkpoints(node)
        commands = [line.split()[1:] for line in documented["sh"].splitlines()]
        started, status = (levada(*words, endpoint=node.endpoint, check=False) for words in commands)
        assert (started.returncode, status.returncode) == (1, 0)
        assert f"{QUEUE}: 1 lost" in started.stdout and f"{QUEUE}: 1 lost" in status.stdout
        assert scrubber(node)["repaired"] == 1

        restart(1024)
        assert findings(node) == [(BUCKET, "lost"), (QUEUE, "lost")]
        doctor = levada("doctor", endpoint=node.endpoint, check=False)
        assert doctor.returncode == 1 and f"{BUCKET} has lost data" in doctor.stdout
        assert f'levada_scrub_lost{{target="disk",resource="{QUEUE}"}} 1' in node.text("/metrics")
        client(node, "sqs").delete_queue(QueueUrl=url)
        client(node, "s3").delete_object(Bucket="photos", Key="a")
        eventually(lambda: not findings(node))
        assert "levada_scrub_lost{" not in node.text("/metrics")
