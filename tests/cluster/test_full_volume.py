"""Volumes that the node's own data has filled accept sends again after a deletion."""

import contextlib
import itertools
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from chaos import disks
from support.aws import client, receive_all
from support.backups import small_cluster
from support.kinesis import iterator, read, wait_active
from support.operate import eventually
from support.pipes import at, schedule

MIB = 1 << 20
RESERVE_MIB = 256
BODY_BYTES = 100_000
NAMES = ("kept", "doomed")
FILLER = random.Random(0).randbytes(BODY_BYTES // 2).hex()


def body(number):
    return f"{number:08}{FILLER}"


def is_full(node):
    lines = node.text("/metrics").splitlines()
    return any(line.startswith("levada_member_disk_full") and line.endswith(" 1") for line in lines)


class Resource:
    """Two resources of a kind, `kept` and `doomed`, that are written in turn."""

    def __init__(self, node):
        self.api, self.kept, self.doomed = client(self.service, node.endpoint), [], []
        self.numbers = itertools.count()
        self.create()

    def add(self):
        """Returns whether both writes were accepted."""
        try:
            for name in NAMES:
                number = next(self.numbers)
                self.write(name, number)
                getattr(self, name).append(number)
        except ClientError as error:
            assert "full" in str(error) or error.response["ResponseMetadata"]["HTTPStatusCode"] >= 500, error
            return False
        return True


class Queues(Resource):
    service = "sqs"

    def create(self):
        self.urls = {name: self.api.create_queue(QueueName=name)["QueueUrl"] for name in NAMES}

    def write(self, name, number):
        self.api.send_message(QueueUrl=self.urls[name], MessageBody=body(number))

    def delete(self):
        self.api.purge_queue(QueueUrl=self.urls["doomed"])

    def stored(self):
        return [message["Body"] for message in receive_all(self.api, self.urls["kept"], len(self.kept), 180)]


class Streams(Resource):
    service = "kinesis"

    def create(self):
        for name in NAMES:
            self.api.create_stream(StreamName=name, ShardCount=1)
            wait_active(self.api, name)

    def write(self, name, number):
        self.api.put_record(StreamName=name, PartitionKey="key", Data=body(number))

    def delete(self):
        self.api.delete_stream(StreamName="doomed")

    def stored(self):
        records, _ = read(self.api, iterator(self.api, "kept"), len(self.kept), timeout_s=180)
        return [record["Data"].decode() for record in records]


class Objects(Resource):
    """Both kinds share a bucket, and so its blocks."""

    service = "s3"

    def create(self):
        self.api.create_bucket(Bucket="mixed")

    def write(self, _name, number):
        self.api.put_object(Bucket="mixed", Key=str(number), Body=body(number))

    def delete(self):
        for number in self.doomed:
            self.api.delete_object(Bucket="mixed", Key=str(number))

    def stored(self):
        return [self.api.get_object(Bucket="mixed", Key=str(number))["Body"].read().decode() for number in self.kept]


class Schedules(Resource):
    service = "scheduler"

    def create(self):
        pass

    def write(self, _name, number):
        request = schedule("arn:aws:sqs:us-east-1:000000000000:later", at(86_400), Input=body(number))
        self.api.create_schedule(**request | {"Name": str(number)})

    def delete(self):
        for number in self.doomed:
            self.api.delete_schedule(Name=str(number))

    def stored(self):
        return [self.api.get_schedule(Name=str(number))["Target"]["Input"] for number in self.kept]


def fill(resources):
    """Writes until everything is rejected for longer than the nodes need to shorten their logs."""
    accepted_at = time.monotonic()
    with ThreadPoolExecutor(len(resources)) as pool:
        while time.monotonic() < accepted_at + 8:
            if any(list(pool.map(Resource.add, resources))):
                accepted_at = time.monotonic()
            else:
                time.sleep(0.5)


@contextlib.contextmanager
def on_small_volumes(tmp_path, count, volume_mib):
    if reason := disks.why_not(tmp_path):
        pytest.skip(reason)
    cluster = small_cluster(count)
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            node.volume = stack.enter_context(disks.Disk(tmp_path / f"disk-{node.number}", volume_mib * MIB))
            node.environment["LEVADA_DATA_DIR"] = str(node.volume.path / "data")
        stack.enter_context(cluster)
        stack.callback(lambda: print(cluster.logs()))
        yield cluster


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.parametrize("kinds", [(Queues, Streams, Objects, Schedules), (Streams,)], ids=["mixed", "streams"])
def test_deleting_half_of_the_data_unblocks_full_volumes(tmp_path, count, kinds):
    with on_small_volumes(tmp_path, count, 600) as cluster:

        def free_mib():
            return [node.volume.free_bytes() // MIB for node in cluster.nodes]

        first = cluster.nodes[0]
        resources = [kind(node) for kind, node in zip(kinds, itertools.cycle(cluster.nodes))]
        fill(resources)

        free_bytes = first.volume.free_bytes()
        first.kill()
        first.launch().wait_for("/health/serving")
        print(f"free before and after a restart: {free_bytes // MIB} and {first.volume.free_bytes() // MIB} MiB")
        assert first.volume.free_bytes() > free_bytes - 32 * MIB
        # A restarted node accepts sends down to the reserve.
        fill(resources)
        assert is_full(first)

        deleted_at = time.monotonic()
        for resource in resources:
            resource.delete()
        probe = Queues(first)
        eventually(lambda: not is_full(first) and probe.add(), 180, free_mib)
        deleted_mib = sum(len(resource.doomed) for resource in resources) * BODY_BYTES // MIB
        print(f"sends resumed {time.monotonic() - deleted_at:.1f} s after the deletion of {deleted_mib} MiB began")
        eventually(lambda: min(free_mib()) > RESERVE_MIB + deleted_mib * 2 // 3, 180, free_mib)

        for node in cluster.nodes:
            node.kill()
        cluster.start()
        for resource in resources:
            assert not {body(number) for number in resource.kept} - set(resource.stored())
