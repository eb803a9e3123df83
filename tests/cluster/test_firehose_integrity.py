"""Delivery streams neither lose, duplicate nor change records, whatever the records contain and the destination answers."""

import base64
import hashlib
import io
import json
import random
import struct
from datetime import UTC, datetime
from decimal import Decimal

import pyarrow.parquet
import pytest
from support.aws import client, refused
from support.endpoints import HttpEndpoint
from support.firehose import LINES, ROLE, Stream, function, keyed, processing, processor
from support.nodes import Cluster
from support.warehouse import Warehouse


def invoke(request):
    """The function `broken` fails, `inflate` pads each record to 4 MB, and `keys` also returns it as a numeric partition key."""
    name = request.path.split("/")[3]
    if name == "broken":
        return 500
    entries = []
    for record in request.document["records"]:
        data = base64.b64decode(record["data"])
        key = data.decode() if name == "keys" else "null"
        data = base64.b64encode(data.ljust(4_000_000 if name == "inflate" else 0)).decode()
        entries.append(f'{{"recordId":"{record["recordId"]}","result":"Ok","data":"{data}","metadata":{{"partitionKeys":{{"a":{key}}}}}}}')
    return 200, f'{{"records":[{",".join(entries)}]}}', {}


@pytest.fixture(scope="module")
def node(store):
    with HttpEndpoint(invoke) as functions:
        cluster = Cluster(1)
        cluster.nodes[0].environment |= {**store.environment, "LEVADA_LAMBDA_ENDPOINT": functions.url}
        with cluster:
            yield cluster.nodes[0]


SPLIT = processing(processor("RecordDeAggregation", SubRecordType="JSON"))


@pytest.fixture
def stream(node, store):
    stream = Stream(node, store, f"s{random.SystemRandom().getrandbits(48):x}")
    yield stream
    store.door, store.loses = lambda _: None, lambda _: False
    stream.api.delete_delivery_stream(DeliveryStreamName=stream.name)


def reject_puts(store, text, status):
    store.door = lambda request: status if request["REQUEST_METHOD"] == "PUT" and text in request["PATH_INFO"] else None


def acknowledge(request):
    return 200, json.dumps({"requestId": request.document["requestId"]}), {}


def test_partitions_with_the_same_written_key_share_an_object(stream):
    stream.partitioned()
    records = keyed("/docs/", "/docs", "docs", "..", "%2E%2E", "a\tb", "a%09b", "/é/", f"/{'文' * 110}/")
    stream.put(*records).drain()
    assert stream.lines() == sorted(records)
    (shown,) = stream.command("preview", *keyed("/é/"))["objects"]
    assert f"/ok/é/{stream.name}" in shown["object"] and stream.objects("ok/é")


@pytest.mark.parametrize("status", ["400 Bad Request", "403 Forbidden"])
def test_a_rejected_key_does_not_block_other_records(stream, store, status):
    reject_puts(store, "/ok/b", status)
    stream.partitioned(retry_s=0)
    stream.put(*keyed("a", "b1", "b2", "c"), "no JSON").drain()
    assert (stream.lines(), stream.failed()) == (keyed("a", "c"), ["no JSON", *keyed("b1", "b2")])


@pytest.mark.parametrize("bucket", ["mistyped", "not a name"])
def test_correcting_the_bucket_unblocks_sealed_records(stream, bucket):
    stream.create(BucketARN=f"arn:aws:s3:::{bucket}", S3BackupMode="Enabled", S3BackupConfiguration=stream.bucket | {"Prefix": f"{stream.name}/copy/"})
    stream.put("one").refusal()
    stream.update(BucketARN=stream.bucket["BucketARN"])
    stream.put("two").drain()
    assert stream.lines() == stream.lines("copy") == ["one", "two"]


def test_an_update_after_a_restart_moves_only_unwritten_partitions(stream, store, node):
    reject_puts(store, "/ok/b", "403 Forbidden")
    stream.partitioned()
    stream.put(*keyed("a", "b", "c", "a")).refusal()
    node.kill()
    node.start()
    stream.update(Prefix=f"{stream.name}/new/!{{partitionKeyFromQuery:a}}/")
    stream.drain()
    assert (stream.lines(), stream.lines("new")) == (keyed("a", "a", "c"), keyed("b"))


def test_an_update_does_not_duplicate_an_object_whose_response_was_lost(stream, store):
    store.loses = lambda request: request["REQUEST_METHOD"] == "PUT"
    stream.create()
    stream.put("one").refusal()
    reject_puts(store, "/ok/", "403 Forbidden")
    store.loses = lambda _: False
    stream.update(Prefix=f"{stream.name}/new/")
    stream.drain()
    assert (stream.lines(), stream.lines("new")) == (["one"], [])


def test_a_conversion_added_to_a_blocked_stream_keeps_its_failures(stream, store):
    reject_puts(store, f"{stream.name}-1-", "403 Forbidden")
    stream.create()
    stream.put('{"a":1}', "no JSON").refusal()
    stream.update(**stream.conversion({"a": "int"}))
    stream.drain()
    assert (stream.rows(), stream.failed()) == ([{"a": 1}], ["no JSON"])


def test_a_flush_ends_only_one_pause(stream, store, node):
    puts = []
    store.door = lambda request: (puts.append(1) or "404 Not Found") if stream.name in request["PATH_INFO"] else None
    stream.create()
    stream.put("one").refusal()
    stream.command("flush")
    timer = Stream(node, store, "timer")
    timer.create(BufferingHints={"SizeInMBs": 1, "IntervalInSeconds": 2})
    timer.api.put_record(DeliveryStreamName="timer", Record={"Data": "x"})
    timer.drain()
    assert 2 <= len(puts) < 12


def test_correcting_the_function_unblocks_sealed_records(stream):
    stream.create(**processing(function("broken", NumberOfRetries="300")))
    stream.put("one").refusal()
    stream.update(**processing(function("identity")))
    stream.drain()
    assert (stream.lines(), stream.failed()) == (["one"], [])


def test_the_output_of_a_function_is_written_in_bounded_objects(stream):
    stream.create(BufferingHints={"SizeInMBs": 5, "IntervalInSeconds": 60}, **processing(LINES, function("inflate", BufferSizeInMBs="0.2")))
    stream.put(*(str(n).ljust(110_000) for n in range(9))).drain()
    assert [int(line) for line in stream.lines()] == list(range(9)) and len(stream.objects()) > 1


def test_numeric_partition_keys_of_a_function_keep_their_digits(stream):
    prefix = f"{stream.name}/ok/!{{partitionKeyFromLambda:a}}/"
    stream.create(Prefix=prefix, DynamicPartitioningConfiguration={"Enabled": True}, **processing(function("keys")))
    numbers = ["123456789012345678901234567890", "945.2706955539223"]
    stream.put(*numbers).drain()
    assert sorted(key.split("/")[2] for key in stream.objects()) == numbers


def test_a_corrected_endpoint_gets_the_remaining_requests_within_the_limits(stream):
    accepted = []

    def respond(request):
        if accepted and request.headers["X-Amz-Firehose-Access-Key"] != "new":
            return 403
        accepted.append(request)
        return acknowledge(request)

    with HttpEndpoint(respond) as endpoint:
        stream.create("HttpEndpoint", EndpointConfiguration={"Url": endpoint.url}, RetryOptions={"DurationInSeconds": 7200}, **SPLIT)
        stream.put(*["{}" * 500] * 30, *["x" * 100_000] * 9).refusal()
        stream.update(EndpointConfiguration={"Url": endpoint.url, "AccessKey": "new"})
        stream.drain()
    counts = [len(request.document["records"]) for request in accepted]
    assert (sum(counts), max(counts)) == (15_009, 10_000)
    assert max(len(request.body) for request in accepted) <= 1 << 20
    assert len({request.document["requestId"] for request in accepted}) == len(accepted)


def test_failing_endpoints_do_not_hold_the_memory_that_others_need(stream, store, node):
    failing = [Stream(node, store, f"failing{n}") for n in range(24)]
    with HttpEndpoint(lambda request: acknowledge(request) if request.path == "/ok" else 500) as endpoint:
        settings = {"RetryOptions": {"DurationInSeconds": 7200}, **processing(function("identity"))}
        for one in failing:
            one.create("HttpEndpoint", EndpointConfiguration={"Url": endpoint.url}, **settings)
            one.put("x")
        for one in failing:
            one.refusal()
        stream.create("HttpEndpoint", EndpointConfiguration={"Url": f"{endpoint.url}/ok"}, **settings)
        stream.put("x").drain()
        for one in failing:
            one.api.delete_delivery_stream(DeliveryStreamName=one.name)


def test_bulks_are_split_and_keep_their_numbers(stream):
    indexed, sizes = {}, []

    def bulk(request):
        lines = request.body.splitlines()
        sizes.append(len(lines) // 2)
        if len(request.body) > 400_000:
            return 413
        indexed.update(zip(lines[::2], lines[1::2], strict=True))
        return 200, json.dumps({"items": [{"index": {"status": 201}}] * sizes[-1]}), {}

    (huge,) = keyed("x" * 400_000)
    with HttpEndpoint(bulk) as endpoint:
        stream.create("Amazonopensearchservice", RoleARN=ROLE, ClusterEndpoint=endpoint.url, IndexName="i", **SPLIT)
        stream.put(*["{}" * 500] * 10, huge, '{"n":\n1.123456789012345678901}').drain()
    assert (len(indexed), max(sizes), stream.failed()) == (5_001, 2_000, [huge])
    assert '{"n":1.123456789012345678901}' in indexed.values()


def test_splunk_gets_a_corrected_token_and_its_cookie(stream):
    def collect(request):
        if request.headers["Authorization"] != "Splunk new":
            return 403
        return 200, json.dumps({"ackId": 1, "acks": {"1": request.headers["Cookie"] == "AWSELB=a"}}), {"Set-Cookie": "AWSELB=a; Path=/"}

    with HttpEndpoint(collect) as endpoint:
        stream.create("Splunk", HECEndpoint=endpoint.url, HECEndpointType="Raw", HECToken="old")
        stream.put("one").refusal()
        stream.update(HECToken="new")
        stream.drain()
    assert not stream.failed()


@pytest.mark.parametrize("parameters", ["?ssl=true", ";SSLMode=verify-full"])
def test_redshift_requires_tls_until_its_url_is_changed(stream, store, parameters):
    with Warehouse("a password", lambda _, key: store.bodies(key)[key].decode()) as warehouse:
        stream.create("Redshift", RoleARN=ROLE, ClusterJDBCURL=warehouse.url + parameters, Username="u", Password="a password", CopyCommand={"DataTableName": "t"})
        assert "TLS" in stream.put("one").refusal() and not warehouse.statements
        stream.update(ClusterJDBCURL=warehouse.url)
        stream.drain()
    assert warehouse.rows == stream.lines() == ["one"]


def test_hadoop_snappy_blocks_fit_in_hadoops_buffer(stream):
    stream.create(CompressionFormat="HADOOP_SNAPPY")
    stream.put(random.Random(1).randbytes(400_000)).drain()
    (body,) = stream.objects().values()
    assert struct.unpack(">II", body[:8])[1] <= 256 << 10


def test_parquet_values_are_exact_or_rejected(stream):
    columns = {"d": "decimal(38,18)", "x": "double", "f": "float", "i": "bigint", "t": "timestamp", "day": "date", "first name": "string"}
    stream.create(**stream.conversion(columns))
    good = [
        *(("d", text, Decimal(text)) for text in ("1234567890123456.78", "1.123456789012345678", "0.000001", "-1e-18")),
        ("x", "945.2706955539223", 945.2706955539223),
        ("i", "9007199254740993.0", 9007199254740993),
        ("t", '"2017-02-07T15:13:01.39256Z"', datetime(2017, 2, 7, 15, 13, 1, 392560, UTC)),
        *(("first name", text, text) for text in ("1.10", r'[123456789012345678901234567890,"\u0001\u001f\"\\"]')),
    ]
    bad = ['{"d":1e-19}', '{"d":"."}', '{"f":1e39}', '{"f":1e-50}', '{"x":1e999}', '{"i":1.5}', '{"i":9223372036854775808}', '{"t":1e30}',
           '{"day":"2026-12-245"}', '{"i":1}{"i":"x"}', '[{"i":1}]', "", '{"i":' + "[" * 50_000]
    stream.put(*(f'{{"{name}":{text}}}' for name, text, _ in good), *bad, '{"i":4}{"i":5}\n{"i":6}\n').drain()
    values = [{name: value for name, value in row.items() if value is not None} for row in stream.rows()]
    assert values == [{name: value} for name, _, value in good] + [{"i": 4}, {"i": 5}, {"i": 6}]
    assert stream.failed() == sorted(bad)


@pytest.mark.parametrize("ignores_case", [True, False])
def test_openx_options_apply_at_every_level(stream, ignores_case):
    options = {"CaseInsensitive": ignores_case, "ConvertDotsInJsonKeysToUnderscores": True, "ColumnToJsonKeyMappings": {"surname": "last-name"}}
    columns = {"surname": "string", "é": "int", "s": "struct<a_b: int, `c d`:int, surname:string>", "m": "map<string,int>"}
    stream.create(**stream.conversion(columns, {"OpenXJsonSerDe": options}))
    stream.put('{"Last-Name":"x","É":1,"s":{"a.b":2,"c d":3,"last-name":"y"},"m":{"K":4}}').drain()
    expected = {"surname": "x", "é": 1, "m": [("k", 4)]} if ignores_case else {"surname": None, "é": None, "m": [("K", 4)]}
    assert stream.rows() == [expected | {"s": {"a_b": 2, "c d": 3, "surname": "y"}}]


def test_hive_timestamp_formats(stream):
    formats = ["dd/MM/yyyy HH:mm:ss", "millis"]
    conversion = stream.conversion({"a": "timestamp"}, {"HiveJsonSerDe": {"TimestampFormats": formats}})
    stream.create(**conversion)
    stream.put(*keyed("24/12/2026 01:02:03", 86_400_000)).drain()
    assert [row["a"] for row in stream.rows()] == [datetime(2026, 12, 24, 1, 2, 3, tzinfo=UTC), datetime(1970, 1, 2, tzinfo=UTC)]
    formats.append("QQ")
    with refused("InvalidArgumentException", "letter Q"):
        stream.update(**conversion)


def test_row_groups_and_the_expansion_of_a_record_are_bounded(stream):
    stream.create(**stream.conversion({"a": f"array<struct<{','.join(f'f{n}:int' for n in range(300))}>>"}))
    records = keyed([None] * 100_000, [None] * 15_000, [None] * 15_000, [])
    stream.put(*records).drain()
    (body,) = stream.objects().values()
    metadata = pyarrow.parquet.read_metadata(io.BytesIO(body))
    assert (metadata.num_rows, metadata.num_row_groups, stream.failed()) == (3, 2, records[:1])


def test_an_aggregate_with_too_many_records_is_delivered_in_several_parts(stream, node):
    kinesis = client("kinesis", node.endpoint)
    kinesis.create_stream(StreamName=stream.name, ShardCount=1, MaxRecordSizeInKiB=10_240)
    kinesis.get_waiter("stream_exists").wait(StreamName=stream.name, WaiterConfig={"Delay": 1})
    source = {"KinesisStreamARN": f"arn:aws:kinesis:us-east-1:000000000000:stream/{stream.name}", "RoleARN": ROLE}
    stream.create(source={"DeliveryStreamType": "KinesisStreamAsSource", "KinesisStreamSourceConfiguration": source})
    records = [b"%06d\n" % n for n in range(500_010)]
    message = b"\x0a\x01k" + b"".join(b"\x1a\x09\x1a\x07" + record for record in records)
    kinesis.put_record(StreamName=stream.name, PartitionKey="k", Data=b"\xf3\x89\x9a\xc2" + message + hashlib.md5(message).digest())
    stream.drain()
    assert sorted(stream.objects().values()) == [b"".join(records[:500_000]), b"".join(records[500_000:])]


def test_replay_leaves_the_errors_of_a_stream_with_a_longer_name(stream, store, node):
    other = Stream(node, store, f"{stream.name}-2")
    other.bucket = stream.bucket
    for one in (stream, other):
        one.partitioned()
        one.put("no JSON").drain()
    assert stream.command("replay")["records"] == 1


def test_records_cannot_overflow_the_stack_of_a_query(stream):
    stream.partitioned("{a: (.a | tonumber)}")
    bad = ['#"\n' + "[" * 50_000, *keyed("[" * 50_000), '{"a":' + "9" * 900_000 + "}"]
    stream.put(*bad, *keyed("7")).drain()
    assert (stream.lines("ok/7"), stream.failed()) == (keyed("7"), sorted(bad))


@pytest.mark.parametrize(("query", "good", "bad"), [
    ("{a: (.a[0][.a[1]] | length)}", [["x"], 0], [[0] * 200_000, [0] * 100_000]),
    ('{a: (.a | test("a*b|c{100}|"; "n"))}', "xab", "a" * 500_000),
], ids=["index", "regex"])
def test_records_cannot_make_a_query_quadratic(stream, query, good, bad):
    stream.partitioned(query)
    stream.put(*keyed(bad, good)).drain()
    assert (stream.lines(), stream.failed()) == (keyed(good), keyed(bad))
