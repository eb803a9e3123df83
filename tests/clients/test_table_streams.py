"""DynamoDB Streams, and Kinesis destinations of tables."""

import json

import pytest
from support.aws import eventually, refused
from support.guarded import User, denied, stream, table
from support.kinesis import iterator
from support.pipes import create_pipe, documents, item, streamed_table


@pytest.fixture
def tables(root):
    return root.aws("dynamodb")


@pytest.fixture
def streams(root):
    return root.aws("dynamodbstreams")


def position(streams, arn, kind="TRIM_HORIZON", **members):
    [shard] = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    return streams.get_shard_iterator(StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType=kind, **members)["ShardIterator"]


def read(streams, *arguments, **members):
    return streams.get_records(ShardIterator=position(streams, *arguments, **members))["Records"]


def keys(records):
    return "".join(record["dynamodb"]["Keys"]["id"]["S"] for record in records)


@pytest.mark.parametrize("view", ["KEYS_ONLY", "NEW_IMAGE", "OLD_IMAGE", "NEW_AND_OLD_IMAGES"])
def test_each_change_has_the_images_of_its_view_type(tables, streams, view):
    name, arn = streamed_table(tables, view)
    first = item("a", text="") | {"map": {"M": {"n": {"N": "1.5"}, "list": {"L": [{"B": b"\xff"}, {"NULL": True}, {"SS": ["x"]}]}}}}
    second = item("a", text="x" * 400_000)
    for each in (first, first, second):
        tables.put_item(TableName=name, Item=each)
    for _ in range(2):
        tables.delete_item(TableName=name, Key=item("a"))
    records = read(streams, arn)
    assert [record["eventName"] for record in records] == ["INSERT", "MODIFY", "REMOVE"] and keys(records) == "aaa"
    for age, images in {"New": [first, second, None], "Old": [None, first, second]}.items():
        assert [record["dynamodb"].get(f"{age}Image") for record in records] == (images if age.upper() in view else [None] * 3)


def test_a_transaction_has_all_its_records_or_none(tables, streams):
    name, arn = streamed_table(tables)
    puts = {key: {"Put": {"TableName": name, "Item": item(key), "ConditionExpression": "attribute_not_exists(id)"}} for key in "abc"}
    for _ in range(2):
        tables.transact_write_items(TransactItems=[puts["a"], puts["b"]], ClientRequestToken="once")
    with refused("TransactionCanceledException"):
        tables.transact_write_items(TransactItems=[puts["c"], puts["a"]])
    latest = position(streams, arn, "LATEST")
    tables.batch_write_item(RequestItems={name: [{"PutRequest": {"Item": item("d")}}]})
    records = read(streams, arn)
    assert (keys(records), keys(streams.get_records(ShardIterator=latest)["Records"])) == ("abd", "d")
    number = records[1]["dynamodb"]["SequenceNumber"]
    assert [keys(read(streams, arn, f"{kind}_SEQUENCE_NUMBER", SequenceNumber=number)) for kind in ("AT", "AFTER")] == ["bd", "d"]


def test_a_stream_remains_readable_after_it_is_disabled_or_its_table_is_deleted(root, tables, streams):
    name, old = streamed_table(tables)
    tables.put_item(TableName=name, Item=item("a"))
    for key, settings in {"b": {"StreamEnabled": False}, "c": {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}}.items():
        new = tables.update_table(TableName=name, StreamSpecification=settings)["TableDescription"].get("LatestStreamArn")
        tables.put_item(TableName=name, Item=item(key))
    tables.delete_table(TableName=name)
    assert {each["StreamArn"] for each in streams.list_streams(TableName=name)["Streams"]} == {old, new}
    for arn, key in (old, "a"), (new, "c"):
        eventually(lambda arn=arn: "NextShardIterator" not in streams.get_records(ShardIterator=position(streams, arn, "LATEST")))
        assert keys(read(streams, arn)) == key
    assert name not in str(root.aws("kinesis").list_streams())


def test_a_mapping_filters_changes_and_reports_failures(root, tables, streams):
    (name, arn), dead, functions = streamed_table(tables), root.queue(), root.aws("lambda")
    function = root.function("raise KeyError(event['Records'][0]['dynamodb']['Keys']['id']['S'])")
    role = functions.get_function_configuration(FunctionName=function)["Role"].split("/")[1]
    root.aws("iam").attach_role_policy(RoleName=role, PolicyArn="arn:aws:iam::aws:policy/service-role/AWSLambdaDynamoDBExecutionRole")
    functions.create_event_source_mapping(
        FunctionName=function,
        EventSourceArn=arn,
        StartingPosition="LATEST",
        FilterCriteria={"Filters": [{"Pattern": '{"eventName": ["INSERT"], "dynamodb": {"Keys": {"id": {"S": ["b"]}}}}'}]},
        MaximumRetryAttempts=0,
        DestinationConfig={"OnFailure": {"Destination": dead.arn}},
    )
    *_, request_id = (tables.put_item(TableName=name, Item=item(key))["ResponseMetadata"]["RequestId"] for key in "ab")
    batch = documents(dead)[0]["DDBStreamBatchInfo"]
    assert keys(read(streams, batch["streamArn"], "AT_SEQUENCE_NUMBER", SequenceNumber=batch["startSequenceNumber"])) == "b"
    assert "KeyError: 'b'" in str(root.steps(request_id, "handler_error"))


def test_a_kinesis_destination_receives_changes_while_it_is_enabled(root, tables):
    name, arn, kinesis = tables.create_table(**table())["TableDescription"]["TableName"], stream(root.nodes[0]), root.aws("kinesis")
    for key in "ac":
        tables.enable_kinesis_streaming_destination(TableName=name, StreamArn=arn)
        tables.put_item(TableName=name, Item=item(key))
        tables.disable_kinesis_streaming_destination(TableName=name, StreamArn=arn)
        tables.put_item(TableName=name, Item=item("b"))
    start = iterator(kinesis, arn.split("/")[1])
    eventually(lambda: sorted(keys(json.loads(record["Data"]) for record in kinesis.get_records(ShardIterator=start)["Records"])) == ["a", "c"])


def test_reading_requires_permission_even_with_an_iterator(root, tables, streams):
    (_, arn), other = streamed_table(tables), root.other("111122223333")
    for client in (User(root.nodes[0])("dynamodbstreams"), other.aws("dynamodbstreams")):
        with denied("dynamodb:GetRecords"):
            client.get_records(ShardIterator=position(streams, arn))
    assert other.aws("dynamodbstreams").list_streams()["Streams"] == []
    with denied("dynamodb:GetRecords"):
        create_pipe(other.aws("pipes"), arn, other.queue().arn, RoleArn=other.role("pipes"))


def test_records_and_errors_have_the_form_that_aws_returns(root, tables, streams):
    name, arn = streamed_table(tables, "NEW_IMAGE")
    tables.put_item(TableName=name, Item=item("hello world"))
    [record] = read(streams, arn)
    assert (record["eventSource"], record["eventVersion"], record["dynamodb"]["StreamViewType"]) == ("aws:dynamodb", "1.1", "NEW_IMAGE")
    # AWS counts the names and values of the keys and of each image.
    assert record["dynamodb"]["SizeBytes"] == 2 * len("id" + "hello world")
    missing = arn.rpartition("/")[0] + "/2024-11-18T14:36:44.149"
    with refused("ResourceNotFoundException", f"Requested resource not found: Stream: {missing} not found"):
        streams.describe_stream(StreamArn=missing)
    with refused("InvalidParameterValueException", f"Stream not found: {missing}"):
        root.aws("lambda").create_event_source_mapping(FunctionName=root.function("pass"), EventSourceArn=missing, StartingPosition="LATEST")
