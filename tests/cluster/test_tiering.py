"""Tiered storage, with real nodes and a real S3 server."""

import base64
import re
import tarfile
import threading
import time

import pytest
from botocore.exceptions import ClientError
from chaos import shim
from support import firehose, store, tiered_fixture, video
from support.backups import restored, small_cluster
from support.boto import client
from support.functions import Running, lambda_client, wanted
from support.kinesis import iterator, read, read_to_end, wait_active
from support.nodes import ROOT, Cluster, NotReady
from support.operate import eventually, leads, levada, name
from support.s3_server import BUCKET, KEY, SECRET, S3Server
from support.scrub import FAST, fill_until_checkpoint, findings, scrub, scrubber
from support.tiering import RECORD_BYTES, TIMEOUT_S, Stream, TieredCluster, metric, numbers, payload

MINUTE_S, DAY_S = 60, 86_400
NO_TIERING = {"LEVADA_TIERING_URL": "", "LEVADA_TIERING_LOCAL_BYTES": "", "LEVADA_TIERING_DELETE_DELAY_SECS": ""}


@pytest.fixture(scope="module")
def s3():
    with S3Server() as server:
        yield server


@pytest.fixture
def cluster(s3):
    with TieredCluster(s3) as cluster:
        yield cluster


def restart(node, **environment):
    node.kill()
    node.environment |= environment
    node.start()


def doctor(node):
    return levada("doctor", endpoint=node.endpoint, check=False).stdout


def put_objects(cluster, stream, *counts):
    """Creates an object for each count of records, and returns the keys in order."""
    for count in counts:
        stream.put(count)
        cluster.wait_tiered(stream.count)
    return sorted(cluster.objects())


def test_the_documented_setup_works(s3):
    blocks = dict(re.findall(r"```(\w+)\n(.*?)```", (ROOT / "docs/operations/tiered-storage.md").read_text(), re.DOTALL))
    settings = blocks["toml"].replace("https://s3.example.com", s3.endpoint)
    with Cluster(1, extra_config=settings.replace("ACCESS_KEY", KEY).replace("SECRET_KEY", SECRET)) as cluster:
        (node,) = cluster.nodes
        Stream(node).put(1)
        eventually(lambda: any("/marker-" in key for key in s3.objects("production/")), TIMEOUT_S)
        eventually(lambda: "tiered storage is working" in doctor(node), TIMEOUT_S)
        commands = [line.split()[1:] for line in blocks["sh"].splitlines()]
        status, diagnosis = (levada(*words, endpoint=node.endpoint, check=False).stdout for words in commands)
        assert "Objects: 0" in status
        assert re.search(r"s3://levada/production .* ok\n", status)
        assert "tiered storage is working" in diagnosis


def test_stored_data_of_partition_format_4_is_readable(s3):
    cluster = TieredCluster(s3)
    (node,) = cluster.nodes
    with tarfile.open(ROOT / "tests/fixtures/partition-format-4/data.tar.xz") as archive:
        archive.extractall(node.directory, filter="data")
    objects = node.directory / "objects"
    for path in objects.rglob("*"):
        if path.is_file():
            s3.put(f"{cluster.prefix}/{path.relative_to(objects)}", path.read_bytes())
    with cluster:
        levada("tiering", "adopt", endpoint=node.endpoint)  # The extracted directory is a copy.
        tiered_fixture.append(node, tiered_fixture.RECORDS)
        tiered_fixture.check(node, tiered_fixture.RECORDS + 1)
        with restored(node.directory / "backup") as new:
            tiered_fixture.check(new, tiered_fixture.BACKUP_RECORDS)


def test_encrypted_objects_are_uploaded_once_and_read_by_every_node(s3):
    with TieredCluster(s3, 3, LEVADA_ENCRYPTION_KEY="ab" * 32) as cluster:
        stream = Stream(cluster.nodes[0])
        keys = put_objects(cluster, stream, 1, 1)
        assert sum(cluster.objects().values()) < 3 * RECORD_BYTES
        assert payload(0)[:64] not in s3.get(keys[0])
        replaced = cluster.nodes[2]
        replaced.kill()
        replaced.wipe()
        cluster.start()
        for node in cluster.nodes:
            eventually(lambda node=node: metric(node, "local_bytes") == 0, TIMEOUT_S)
            records = stream.check(node)
            assert metric(node, "downloaded_bytes_total") > 0
        at = iterator(stream.kinesis, stream.name, kind="AT_TIMESTAMP", Timestamp=records[1]["ApproximateArrivalTimestamp"])
        assert numbers(read(stream.kinesis, at, 1)[0]) == [1]


def test_a_damaged_object_is_named_and_never_skipped(s3, cluster):
    (node,) = cluster.nodes
    stream = Stream(node)
    _, key, _ = put_objects(cluster, stream, 2, 2, 1)
    original = s3.get(key)
    s3.delete(key)
    response = stream.kinesis.get_records(ShardIterator=iterator(stream.kinesis, stream.name))
    assert numbers(response["Records"]) == [0, 1]
    for damaged, cause in [
        (None, "does not exist"),
        (b"", "is truncated"),
        (bytes(len(original)), "is corrupt"),
        (original[:-1], "is truncated"),
        (original[:-1] + bytes([original[-1] ^ 1]), "is corrupt"),
    ]:
        if damaged is not None:
            s3.put(key, damaged)
        with pytest.raises(ClientError, match=f"s3://{BUCKET}/{key}: the object {cause}"):
            stream.kinesis.get_records(ShardIterator=response["NextShardIterator"])
    assert key in doctor(node)
    assert metric(node, "damaged_reads_total") >= 5
    s3.put(key, original)
    stream.check(node)


def test_a_scrub_uploads_damaged_objects_again_from_local_blocks(s3):
    with TieredCluster(s3, 3, LEVADA_ENCRYPTION_KEY="ab" * 32, **FAST) as cluster:
        stream = Stream(cluster.nodes[0])
        originals = {key: s3.get(key) for key in put_objects(cluster, stream, 2, 1, 1)}
        corrupt, _, missing = originals
        s3.put(corrupt, originals[corrupt][:-1] + bytes([originals[corrupt][-1] ^ 1]))
        s3.delete(missing)
        (tiered,) = (state["tiered"] for state in scrub(cluster.nodes[1]) if state["tiered"])
        assert (tiered["repaired"], tiered["scanned_bytes"]) == (2, sum(map(len, originals.values())))
        assert {key: s3.get(key) for key in originals} == originals


@pytest.mark.slow
def test_a_scrub_names_the_stream_of_a_lost_object(s3):
    with TieredCluster(s3, LEVADA_PARTITIONS="1", LEVADA_S3_BUILT_IN="true", **FAST) as cluster:
        (node,) = cluster.nodes
        stream = Stream(node)
        (key,) = put_objects(cluster, stream, 1)
        fill_until_checkpoint(cluster)
        restart(node, LEVADA_SCRUB_TIERED="false")
        s3.delete(key)
        scrub(node)
        restart(node, LEVADA_SCRUB_TIERED="true")
        eventually(lambda: scrubber(node, "tiered"))
        scrub(node, "--skip-tiered")
        scrub(node, succeeds=False)
        assert re.search(f"stream 000000000000/us-east-1/events has lost data.*{key}", doctor(node))
        assert node.stop()
        node.start()
        assert [condition for _, condition in eventually(lambda: findings(node, "tiered"))] == ["lost"]
        stream.kinesis.delete_stream(StreamName=stream.name)
        eventually(lambda: not findings(node, "tiered"))


def test_queues_subscriptions_and_functions_wait_for_a_missing_object(s3, cluster, tmp_path):
    (node,) = cluster.nodes
    stream = Stream(node, StreamModeDetails={"StreamMode": "ON_DEMAND"})
    kinesis, start = stream.kinesis, {"Type": "TRIM_HORIZON"}
    before = int(time.time())
    (key,) = put_objects(cluster, stream, 1)
    original = s3.get(key)
    s3.delete(key)
    queue = kinesis.create_queue(
        QueueName="work",
        StreamConfigurationList=[{"StreamARN": stream.arn, "StartingPosition": {"Type": "AT_TIMESTAMP", "Timestamp": before}}],
        QueueAttributes={"DeadLetterConfiguration": {"TargetType": "BUILT_IN", "MaxReceiveCount": 1}},
    )["QueueDescription"]["QueueARN"]
    eventually(lambda: kinesis.describe_queue(QueueARN=queue)["QueueDescription"]["QueueStatus"] == "ACTIVE")
    consumer = {"ConsumerARN": kinesis.register_stream_consumer(StreamARN=stream.arn, ConsumerName="c")["Consumer"]["ConsumerARN"]}
    eventually(lambda: kinesis.describe_stream_consumer(**consumer)["ConsumerDescription"]["ConsumerStatus"] == "ACTIVE")
    events = kinesis.subscribe_to_shard(**consumer, ShardId="shardId-000000000000", StartingPosition=start)
    with pytest.raises(ClientError, match=key):
        next(iter(events["EventStream"]))
    for _ in range(2):
        with pytest.raises(ClientError, match=key):
            kinesis.receive_queue_records(QueueARN=queue, WaitTimeSeconds=20, VisibilityTimeoutSeconds=1)

    functions = lambda_client(node.endpoint)
    functions.create_function(**wanted("reader"))
    with Running(tmp_path, node.endpoint, "reader") as function:
        failures = metric(node, "damaged_reads_total")
        functions.create_event_source_mapping(
            FunctionName="reader", EventSourceArn=stream.arn, StartingPosition="TRIM_HORIZON", MaximumRetryAttempts=0
        )
        eventually(lambda: metric(node, "damaged_reads_total") > failures + 1, TIMEOUT_S)
        s3.put(key, original)
        assert base64.b64decode(function.records(1, TIMEOUT_S)[0]["kinesis"]["data"]) == payload(0)
    assert numbers(kinesis.receive_queue_records(QueueARN=queue, WaitTimeSeconds=20)["QueueRecords"]) == [0]


def test_a_batching_window_delivers_the_records_before_a_missing_object(s3, cluster, tmp_path):
    (node,) = cluster.nodes
    stream, functions = Stream(node), lambda_client(node.endpoint)
    _, key = put_objects(cluster, stream, 1, 1)
    s3.delete(key)
    functions.create_function(**wanted("reader"))
    with Running(tmp_path, node.endpoint, "reader") as function:
        uuid = functions.create_event_source_mapping(
            FunctionName="reader", EventSourceArn=stream.arn, StartingPosition="TRIM_HORIZON", MaximumBatchingWindowInSeconds=60
        )["UUID"]
        assert base64.b64decode(function.records(1, TIMEOUT_S)[0]["kinesis"]["data"]) == payload(0)
        eventually(lambda: key in functions.get_event_source_mapping(UUID=uuid)["LastProcessingResult"], TIMEOUT_S)


@pytest.mark.slow
def test_firehose_delivers_readable_records_while_an_object_is_missing(s3, cluster):
    (node,) = cluster.nodes
    stream, api, prefix = Stream(node, ShardCount=2), client("firehose", node.endpoint), f"delivered/{cluster.prefix}/"
    api.create_delivery_stream(
        DeliveryStreamName="copy",
        DeliveryStreamType="KinesisStreamAsSource",
        KinesisStreamSourceConfiguration={"KinesisStreamARN": stream.arn, "RoleARN": firehose.ROLE},
        ExtendedS3DestinationConfiguration={"RoleARN": firehose.ROLE, "BucketARN": f"arn:aws:s3:::{BUCKET}", "Prefix": prefix},
    )
    _, key = put_objects(cluster, stream, 1, 1)
    stream.kinesis.put_record(StreamName=stream.name, PartitionKey="other", ExplicitHashKey=str(2**128 - 1), Data=b"x")
    original = s3.get(key)
    s3.delete(key)
    restart(node)  # Empties the cache.
    api.update_destination(
        DeliveryStreamName="copy",
        CurrentDeliveryStreamVersionId="1",
        DestinationId="destinationId-000000000001",
        ExtendedS3DestinationUpdate={"BufferingHints": {"SizeInMBs": 5, "IntervalInSeconds": 0}},
    )
    eventually(lambda: key in levada("firehose", "show", "copy", endpoint=node.endpoint).stdout, TIMEOUT_S)
    eventually(lambda: sum(s3.objects(prefix).values()) == RECORD_BYTES + 1, TIMEOUT_S)
    s3.put(key, original)
    eventually(lambda: sum(s3.objects(prefix).values()) == 2 * RECORD_BYTES + 1, TIMEOUT_S)


@pytest.mark.slow
def test_a_split_shard_is_read_to_its_end_and_deleted(cluster):
    stream = Stream(cluster.nodes[0])
    kinesis = stream.kinesis
    put_objects(cluster, stream, 2)
    kinesis.split_shard(StreamName=stream.name, ShardToSplit="shardId-000000000000", NewStartingHashKey="100")
    wait_active(kinesis, stream.name, TIMEOUT_S)
    put_objects(cluster, stream, 1)
    records, end = read_to_end(kinesis, iterator(kinesis, stream.name), TIMEOUT_S)
    records += read(kinesis, iterator(kinesis, stream.name, end["ChildShards"][0]["ShardId"]), 1)[0]
    assert numbers(records) == [0, 1, 2]
    kinesis.delete_stream(StreamName=stream.name)
    eventually(lambda: not cluster.objects(), TIMEOUT_S)


def test_video_is_read_from_objects(s3, cluster):
    (node,) = cluster.nodes
    streams, media, archive = video.clients(node.endpoint)
    streams.create_stream(StreamName="door", DataRetentionInHours=24)
    video.record(node.endpoint, "door", [video.cluster(n * 1_000, payload(n)) for n in range(3)])
    cluster.wait_tiered(3)
    key = min(cluster.objects())
    original = s3.get(key)
    s3.delete(key)
    listed = [fragment["FragmentNumber"] for fragment in archive.list_fragments(StreamName="door")["Fragments"]]
    with pytest.raises(ClientError, match=key):
        media.get_media(StreamName="door", StartSelector={"StartSelectorType": "EARLIEST"})
    s3.put(key, original)
    body = archive.get_media_for_fragment_list(StreamName="door", Fragments=listed)["Payload"].read()
    assert [fragment.frames for fragment in video.fragments(body)] == [[payload(n)] for n in range(3)]


def test_age_moves_records_and_retention_deletes_them(s3, tmp_path):
    cluster = TieredCluster(s3, LEVADA_TIERING_LOCAL_BYTES="", LEVADA_TIERING_LOCAL_SECS=str(5 * MINUTE_S))
    (node,) = cluster.nodes
    clock = shim.Shim(shim.build(tmp_path), node.directory / "control")
    node.environment |= clock.environment()
    # S3 rejects a clock that is 15 minutes off, so the test starts in the past.
    clock.set(clock_offset_s=8 * MINUTE_S - DAY_S)
    with cluster:
        stream = Stream(node)
        for minutes in (-10, 1):
            stream.put(2)
            clock.set(clock_offset_s=minutes * MINUTE_S)
            cluster.wait_tiered(stream.count)
        stream.put(1)
        eventually(lambda: RECORD_BYTES < metric(node, "local_bytes") < 2 * RECORD_BYTES, TIMEOUT_S)
        stream.check(node)
        old, new = sorted(cluster.objects())
        clock.set(clock_offset_s=10 * MINUTE_S)
        eventually(lambda: old not in cluster.objects(), TIMEOUT_S)
        assert new in cluster.objects()
        stream.check(node, first=2)


def test_writes_continue_while_the_store_hangs(s3, cluster):
    (node,) = cluster.nodes
    stream = Stream(node)
    (key,) = put_objects(cluster, stream, 1)
    s3.pause()
    try:
        latest = iterator(stream.kinesis, stream.name, kind="LATEST")
        stream.put(3)
        with pytest.raises(ClientError, match=f"{key}: .* timed out"):
            stream.check(node)
        restart(node)
        assert numbers(read(stream.kinesis, latest, 3)[0]) == [1, 2, 3]
    finally:
        s3.resume()
    cluster.wait_tiered(4)
    stream.check(node)
    assert (len(cluster.objects()), cluster.status()["pending_deletes"]) == (2, 0)


def test_a_hung_upload_does_not_block_other_shards():
    hung, release = threading.Event(), threading.Event()

    def hang_first_upload(request):
        if request["REQUEST_METHOD"] == "PUT" and re.search(r"/\d{17}-", request["PATH_INFO"]) and not hung.is_set():
            hung.set()
            release.wait()

    with store.Store() as bucket:
        bucket.door = hang_first_upload
        settings = {"LEVADA_TIERING_URL": f"s3://{store.BUCKET}", "LEVADA_TIERING_ENDPOINT": bucket.endpoint, "LEVADA_TIERING_LOCAL_BYTES": "0"}
        with small_cluster(1, bucket.environment | settings) as cluster:
            (node,) = cluster.nodes
            try:
                Stream(node, "hung").put(1)
                assert hung.wait(TIMEOUT_S)
                Stream(node, "other").put(1)
                eventually(lambda: metric(node, "objects") == 1, TIMEOUT_S)
                assert metric(node, 'errors_total{operation="upload"}') == 0
            finally:
                release.set()
            eventually(lambda: metric(node, "objects") == 2, TIMEOUT_S)


@pytest.mark.slow
def test_a_deletion_survives_an_outage_and_spares_another_cluster(s3, cluster):
    (node,) = cluster.nodes
    with TieredCluster(s3, prefix=cluster.prefix) as other:
        retained, deleted = Stream(other.nodes[0]), Stream(node)
        keys = put_objects(other, retained, 2)
        put_objects(cluster, deleted, 2)
        s3.stop()
        try:
            deleted.put(1)
            eventually(lambda: "tiered storage is failing" in doctor(node), TIMEOUT_S)
            deleted.kinesis.delete_stream(StreamName=deleted.name)
            eventually(lambda: metric(node, "pending_deletes") > 0, TIMEOUT_S)
            restart(node)
            eventually(lambda: metric(node, "healthy") == 0, TIMEOUT_S)
        finally:
            s3.start()
        eventually(lambda: list(cluster.objects()) == keys and metric(node, "healthy") == 1, TIMEOUT_S)
        retained.check(other.nodes[0])


@pytest.mark.slow
def test_a_changed_location_is_rejected_until_the_objects_are_copied(s3, cluster):
    (node,) = cluster.nodes
    stream = Stream(node)
    put_objects(cluster, stream, 2)
    restart(node, **NO_TIERING)
    with pytest.raises(ClientError, match="not configured on this node"):
        stream.check(node)
    assert "[tiering] settings" in doctor(node)
    stream.put(1)
    restart(node, LEVADA_TIERING_URL=f"s3://{BUCKET}/año 2/{cluster.prefix}", LEVADA_TIERING_LOCAL_BYTES="0")
    eventually(lambda: "another bucket or prefix" in doctor(node), TIMEOUT_S)
    eventually(lambda: metric(node, 'errors_total{operation="check"}') > 3, TIMEOUT_S)
    assert not s3.objects("año 2/")
    for key in s3.objects(cluster.prefix):
        s3.put(f"año 2/{key}", s3.get(key))
        s3.delete(key)
    cluster.wait_tiered(3)
    stream.check(node)


@pytest.mark.slow
def test_a_followers_limit_applies_and_an_unconfigured_follower_forwards_reads(s3):
    cluster = TieredCluster(s3, 3, LEVADA_TIERING_LOCAL_BYTES="")
    leader, limited, unconfigured = cluster.nodes
    limited.environment["LEVADA_TIERING_LOCAL_BYTES"] = "1MiB"
    unconfigured.environment |= NO_TIERING
    with cluster:
        for node in (limited, unconfigured):
            levada("cluster", "drain", name(node), endpoint=leader.endpoint)
        Stream(leader, "small").put(1)
        large = Stream(leader, "large")
        assert len(put_objects(cluster, large, 5)) == 1
        eventually(lambda: RECORD_BYTES < metric(limited, "local_bytes") < 2 * RECORD_BYTES, TIMEOUT_S)
        large.check(unconfigured)


@pytest.mark.slow
def test_the_next_leader_resumes_an_upload(s3):
    with TieredCluster(s3, 3) as cluster:
        eventually(lambda: all(leads(node) for node in cluster.nodes), TIMEOUT_S)
        stream = Stream(cluster.nodes[0])
        put_objects(cluster, stream, 1)
        leader = eventually(lambda: next((node for node in cluster.nodes if metric(node, "objects")), None))
        s3.pause()
        try:
            stream.put(3)
            eventually(lambda: metric(leader, "healthy") == 0, TIMEOUT_S)
            leader.pause()
        finally:
            s3.resume()
        others = [node for node in cluster.nodes if node is not leader]
        eventually(lambda: any(metric(node, "objects") == 2 for node in others), TIMEOUT_S)
        leader.resume()
        cluster.wait_whole()
        assert len(put_objects(cluster, stream, 1)) == 3
        for node in cluster.nodes:
            stream.check(node)


@pytest.mark.slow
def test_a_stream_larger_than_the_limits_frees_the_disk_and_is_downloaded_once(s3):
    with TieredCluster(s3, LEVADA_TIERING_LOCAL_BYTES="40MB", LEVADA_TIERING_CACHE_BYTES="16MiB") as cluster:
        (node,) = cluster.nodes
        stream = Stream(node)
        stream.put(1_200)
        cluster.wait_tiered(1_050)
        blocks = node.data_dir / "blocks"
        eventually(lambda: sum(path.stat().st_size for path in blocks.iterdir()) < 240e6, TIMEOUT_S)
        restart(node)
        stream.check(node)
        assert metric(node, "cache_bytes") <= 16 << 20
        assert metric(node, "downloaded_bytes_total") < 1.2 * metric(node, "object_bytes")


@pytest.mark.slow
def test_a_recovered_cluster_reads_inherited_objects_and_never_deletes_them(s3, cluster):
    (node,) = cluster.nodes
    stream, url = Stream(node), node.environment["LEVADA_TIERING_URL"]
    inherited = put_objects(cluster, stream, 2)
    node.kill()
    levada("recover", node.data_dir.rename(node.directory / "old"), "--data", node.data_dir)
    restart(node, LEVADA_TIERING_URL=f"s3://{BUCKET}/wrong")
    eventually(lambda: "another bucket or prefix" in doctor(node), TIMEOUT_S)
    restart(node, LEVADA_TIERING_URL=url)
    assert len(put_objects(cluster, stream, 1)) == 2
    assert cluster.status()["inherited_objects"] == 1
    stream.check(node)
    stream.kinesis.delete_stream(StreamName=stream.name)
    eventually(lambda: metric(node, "objects") == 0 and metric(node, "pending_deletes") == 0, TIMEOUT_S)
    assert list(cluster.objects()) == inherited


def test_a_damaged_chunk_of_a_prefetched_object_does_not_hide_earlier_records(s3, cluster):
    (node,) = cluster.nodes
    stream = Stream(node)
    *_, last = put_objects(cluster, stream, 8, 8, 8)
    body = s3.get(last)
    s3.put(last, body[:-1] + bytes([body[-1] ^ 1]))
    # Each object has two chunks of four records.
    records, response = read(stream.kinesis, iterator(stream.kinesis, stream.name), 20, TIMEOUT_S)
    assert numbers(records) == list(range(20))
    with pytest.raises(ClientError, match=last):
        stream.kinesis.get_records(ShardIterator=response["NextShardIterator"])
    s3.put(last, body)
    stream.check(node)


@pytest.mark.parametrize("setting", [{"ACCESS_KEY": "key\n"}, {"ENDPOINT": "http://127.0.0.1:500200"}], ids=["key", "port"])
def test_settings_that_cannot_be_signed_are_rejected_at_startup(s3, setting):
    settings = {"ACCESS_KEY": KEY, "SECRET_KEY": SECRET} | setting
    with pytest.raises(NotReady, match="ended with [12]"), TieredCluster(s3, **{f"LEVADA_TIERING_{k}": v for k, v in settings.items()}):
        pass
