"""Event notifications and expiry of built-in buckets. Message fields and errors follow responses recorded from AWS."""

import json
from unittest.mock import ANY

import pytest
from support import boto
from support.aws import arn_of, receive_all, refused
from support.buckets import keys, new_bucket, notify_queue, records
from support.guarded import fresh

CREATED = ["s3:ObjectCreated:*"]


@pytest.fixture
def s3(endpoint):
    return boto.client("s3", endpoint)


@pytest.fixture
def bucket(s3):
    return new_bucket(s3)


def configure(s3, bucket, **configuration):
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=configuration)


def suffix(value):
    return {"Events": CREATED, "Filter": {"Key": {"FilterRules": [{"Name": "suffix", "Value": value}]}}}


def test_a_queue_receives_each_change_even_if_the_bucket_is_deleted(s3, bucket, sqs, queue):
    notify_queue(s3, bucket, arn_of(sqs, queue))
    assert json.loads(receive_all(sqs, queue, 1)[0]["Body"])["Event"] == "s3:TestEvent"
    at = {"Bucket": bucket, "Key": "a/my café+1"}
    s3.delete_object(**at)
    request_id = s3.put_object(**at, Body=b"something")["ResponseMetadata"]["RequestId"]
    s3.copy_object(**at, CopySource=at, MetadataDirective="REPLACE")
    upload = at | {"UploadId": s3.create_multipart_upload(**at)["UploadId"]}
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1)["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    s3.delete_object(**at)
    s3.delete_bucket(Bucket=bucket)
    put, *others = records(sqs, queue, 4)
    assert put == {
        "awsRegion": "us-east-1",
        "eventName": "ObjectCreated:Put",
        "eventSource": "aws:s3",
        "eventTime": ANY,
        "eventVersion": "2.1",
        "requestParameters": {"sourceIPAddress": "127.0.0.1"},
        "responseElements": {"x-amz-id-2": ANY, "x-amz-request-id": request_id},
        "s3": {
            "bucket": {"arn": f"arn:aws:s3:::{bucket}", "name": bucket, "ownerIdentity": {"principalId": ANY}},
            "configurationId": "all",
            "object": {"eTag": "437b930db84b8079c2dd804a71936b5f", "key": "a/my+caf%C3%A9%2B1", "sequencer": ANY, "size": 9},
            "s3SchemaVersion": "1.0",
        },
        "userIdentity": {"principalId": ANY},
    }
    assert [record["eventName"] for record in others] == ["ObjectCreated:Copy", "ObjectCreated:CompleteMultipartUpload", "ObjectRemoved:Delete"]
    assert others[-1]["s3"]["object"].keys() == {"key", "sequencer"}


def test_the_trace_header_reaches_the_queue(s3, bucket, sqs, queue):
    trace = "Root=1-3152b799-8954dae64eda91bc9a23a7e8;Parent=7fa8c0f79203be72;Sampled=1"
    notify_queue(s3, bucket, arn_of(sqs, queue), SkipDestinationValidation=True)
    s3.meta.events.register("before-sign.s3.PutObject", lambda request, **_: request.headers.add_header("X-Amzn-Trace-Id", trace))
    s3.put_object(Bucket=bucket, Key="k")
    assert receive_all(sqs, queue, 1, AttributeNames=["AWSTraceHeader"])[0]["Attributes"] == {"AWSTraceHeader": trace}


def test_a_failing_queue_delays_no_topic_and_loses_nothing(s3, bucket, sqs, sns, topic, queue, make_queue):
    name = fresh()
    rules = {
        "TopicConfigurations": [{"TopicArn": topic} | suffix(".txt")],
        "QueueConfigurations": [{"QueueArn": f"arn:aws:sqs:us-east-1:000000000000:{name}"} | suffix(".jpg")],
    }
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=rules, SkipDestinationValidation=True)
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn_of(sqs, queue))
    for key in ("a.jpg", "b.png", "c.txt"):
        s3.put_object(Bucket=bucket, Key=key)
    [envelope] = (json.loads(message["Body"]) for message in receive_all(sqs, queue, 1))
    assert envelope["Subject"] == "Amazon S3 Notification" and "c.txt" in envelope["Message"]
    assert [record["s3"]["object"]["key"] for record in records(sqs, make_queue(name), 1)] == ["a.jpg"]


def test_a_function_is_invoked(s3, bucket, sqs, queue, functions, run_function):
    name = fresh()
    rules = [{"LambdaFunctionArn": f"arn:aws:lambda:us-east-1:000000000000:function:{name}", "Events": CREATED}]
    with refused("InvalidArgument", "Unable to validate"):
        configure(s3, bucket, LambdaFunctionConfigurations=rules)
    run_function(name=name)
    destinations = dict.fromkeys(["OnSuccess", "OnFailure"], {"Destination": arn_of(sqs, queue)})
    functions.put_function_event_invoke_config(FunctionName=name, MaximumRetryAttempts=0, DestinationConfig=destinations)
    configure(s3, bucket, LambdaFunctionConfigurations=rules)
    s3.put_object(Bucket=bucket, Key="k")
    assert json.loads(receive_all(sqs, queue, 1)[0]["Body"])["requestPayload"]["Records"][0]["s3"]["object"]["key"] == "k"


def test_event_bridge(s3, bucket, sqs, queue, endpoint):
    events = boto.client("events", endpoint)
    events.put_rule(Name=bucket, EventPattern=json.dumps({"source": ["aws.s3"], "detail": {"bucket": {"name": [bucket]}}}))
    events.put_targets(Rule=bucket, Targets=[{"Id": "queue", "Arn": arn_of(sqs, queue)}])
    configure(s3, bucket, EventBridgeConfiguration={})
    assert s3.get_bucket_notification_configuration(Bucket=bucket)["EventBridgeConfiguration"] == {}
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    event = json.loads(receive_all(sqs, queue, 1)[0]["Body"])
    assert (event["detail-type"], event["detail"]["reason"], event["detail"]["object"]["size"]) == ("Object Created", "PutObject", 1)
    events.remove_targets(Rule=bucket, Ids=["queue"])
    events.delete_rule(Name=bucket)


def test_configurations_are_validated(s3, bucket, sqs, queue):
    arn = arn_of(sqs, queue)
    with refused("InvalidArgument", "The ARN could not be parsed") as caught:
        notify_queue(s3, bucket, "invalid-queue", SkipDestinationValidation=True)
    assert caught.value.response["Error"].items() >= {"ArgumentName": "Queue", "ArgumentValue": "invalid-queue"}.items()
    with refused("InvalidArgument", "Unable to validate the following destination configurations") as caught:
        notify_queue(s3, bucket, f"{arn}-2")
    assert caught.value.response["Error"]["ArgumentValue1"] == "The destination queue does not exist"
    with refused("InvalidArgument", "ambiguously"):
        configure(s3, bucket, QueueConfigurations=[{"QueueArn": arn} | suffix(value) for value in ("g", ".jpg")])
    configure(s3, bucket, QueueConfigurations=[{"QueueArn": arn} | suffix("")])
    [stored] = s3.get_bucket_notification_configuration(Bucket=bucket)["QueueConfigurations"]
    assert stored == {"Id": ANY, "QueueArn": arn, "Events": CREATED, "Filter": {"Key": {"FilterRules": [{"Name": "Suffix", "Value": ""}]}}}
    configure(s3, bucket)
    assert s3.get_bucket_notification_configuration(Bucket=bucket).keys() == {"ResponseMetadata"}


def test_lifecycle_rules_expire_only_matching_objects(s3, bucket, sqs, queue):
    for key in ("new/a", "old/a"):
        s3.put_object(Bucket=bucket, Key=key)
    notify_queue(s3, bucket, arn_of(sqs, queue))
    past = {"Expiration": {"Date": "2020-01-01T00:00:00Z"}}
    rules = [
        {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "old/"}} | past,
        {"ID": "space", "Status": "Enabled", "Filter": {"Prefix": " "}} | past,
        {"ID": "off", "Status": "Disabled", "Filter": {}} | past,
        {"ID": "week", "Status": "Enabled", "Prefix": "", "Expiration": {"Days": 7}},
    ]
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})
    assert records(sqs, queue, 1)[0]["eventName"] == "LifecycleExpiration:Delete"
    assert keys(s3, bucket) == ["new/a"]
    assert 'rule-id="week"' in s3.head_object(Bucket=bucket, Key="new/a")["Expiration"]
