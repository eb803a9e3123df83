"""Built-in buckets on three nodes with authentication: failover, a replaced disk, and backups."""

import random
import socket

import pytest
from chaos import shim
from support import boto
from support.backups import RETRIES, back_up, restored, small_cluster
from support.buckets import (
    MIB,
    allow_bucket,
    keys,
    metric,
    new_bucket,
    notify_queue,
    read,
    records,
)
from support.guarded import ACCOUNT, KEYS
from support.keys import ROOT
from support.operate import eventually, levada

ENVIRONMENT = {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}


def client(node, service="s3"):
    return boto.client(service, node.endpoint, *ROOT, retries=RETRIES)


def test_objects_and_pending_notifications_survive_failures_and_restores(tmp_path):
    objects = {}

    def verify(node):
        s3, sqs = client(node), client(node, "sqs")
        assert {key: read(s3, bucket, key) for key in keys(s3, bucket)} == objects
        url = sqs.create_queue(QueueName="late", Attributes={"Policy": allow_bucket(bucket)})["QueueUrl"]
        found = set()
        while found != objects.keys():
            found |= {record["s3"]["object"]["key"] for record in records(sqs, url, 1)}

    with small_cluster(3, ENVIRONMENT) as cluster:
        nodes = cluster.nodes
        bucket = new_bucket(client(nodes[0]))
        notify_queue(client(nodes[1]), bucket, f"arn:aws:sqs:us-east-1:{ACCOUNT}:late", SkipDestinationValidation=True)
        for index, size in enumerate((10, 2 * MIB + 10, 100_000)):
            victim, writer, reader = nodes[index:] + nodes[:index]
            key, data = str(index), random.Random(index).randbytes(size)
            client(victim).put_object(Bucket=bucket, Key=f"{key}-before", Body=data)
            victim.kill()
            client(writer).put_object(Bucket=bucket, Key=key, Body=data)
            assert read(client(reader), bucket, key) == data
            objects |= {key: data, f"{key}-before": data}
            if victim is nodes[-1]:
                victim.wipe()
            cluster.start()
        levada("backup", tmp_path / "full", "--allow-plaintext-secrets", endpoint=nodes[-1].endpoint, environment=KEYS)
        back_up(nodes[0], tmp_path / "incremental", environment=KEYS)
        verify(nodes[-1])
    for kind in ("full", "incremental"):
        with restored(tmp_path / kind, environment=ENVIRONMENT) as node:
            verify(node)


@pytest.mark.slow
def test_the_partial_upload_of_a_crashed_node_is_collected(tmp_path):
    clock = shim.Shim(shim.build(tmp_path), tmp_path / "clock")
    with small_cluster(1, clock.environment()) as cluster:
        [node] = cluster.nodes
        s3 = boto.client("s3", node.endpoint, retries=RETRIES)
        bucket = new_bucket(s3)
        s3.put_object(Bucket=bucket, Key="k", Body=b"old")
        with socket.create_connection((node.host, node.http_port)) as upload:
            upload.sendall(f"PUT /{bucket}/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: {5 * MIB}\r\n\r\n".encode() + bytes(3 * MIB))
            eventually(lambda: metric(node, "s3_stored_bytes") >= 3 * MIB, 60)
            node.kill()
        cluster.start()
        eventually(lambda: metric(node, "s3_stored_bytes") > MIB, 60)
        clock.set(clock_offset_s=600)
        eventually(lambda: metric(node, "s3_stored_bytes") < MIB, 60)
        assert read(s3, bucket, "k") == b"old"
