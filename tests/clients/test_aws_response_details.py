"""Details of AWS's responses that clients and deployment tools rely on."""

import email.header
import json

import pytest
import requests
from support.aws import attributes, receive_all, refused
from support.boto import client
from support.events import Rule
from support.guarded import fresh


@pytest.fixture
def endpoint(own_endpoint):
    return own_endpoint


@pytest.fixture
def s3(endpoint):
    return client("s3", endpoint)


@pytest.fixture
def stored(s3):
    location = {"Bucket": fresh(), "Key": "a"}
    s3.create_bucket(Bucket=location["Bucket"])
    s3.put_object(**location, Body=b"text")
    return location


@pytest.mark.parametrize("change", [{"StorageClass": "STANDARD"}, {"ServerSideEncryption": "AES256"}])
def test_a_copy_in_place_has_the_same_time_in_every_response(s3, stored, change):
    copied = s3.copy_object(**stored, CopySource=stored, **change)["CopyObjectResult"]
    [listed] = s3.list_objects_v2(Bucket=stored["Bucket"])["Contents"]
    assert copied["LastModified"] == listed["LastModified"] == s3.head_object(**stored)["LastModified"]


@pytest.mark.parametrize("encoding", ["latin-1", "utf-8"])
def test_accents_in_metadata_are_retained(s3, stored, encoding):
    assert requests.put(s3.generate_presigned_url("put_object", stored), headers={"x-amz-meta-n": "café".encode(encoding)}).ok
    assert email.header.decode_header(s3.head_object(**stored)["Metadata"]["n"]) == [("café".encode(), "utf-8")]


def test_a_container_repository_is_reported_as_missing(endpoint):
    with refused("RepositoryNotFoundException"):
        client("ecr", endpoint).describe_repositories(repositoryNames=["serverless-shop-dev"])


def test_a_quoted_object_in_a_json_template_is_a_dead_letter(endpoint, sqs, make_queue):
    target, dead = make_queue(), make_queue()
    rule = Rule(client("events", endpoint), {
        "Arn": attributes(sqs, target)["QueueArn"],
        "DeadLetterConfig": {"Arn": attributes(sqs, dead)["QueueArn"]},
        "InputTransformer": {"InputPathsMap": {"v": "$.detail.v"}, "InputTemplate": '{"text": "<v>"}'},
    })
    for value in ({"a": 1}, ["a"], "plain"):
        rule.put({"v": value})
    assert {str(json.loads(message["Body"])["detail"]["v"]) for message in receive_all(sqs, dead, 2)} == {"{'a': 1}", "['a']"}
    assert receive_all(sqs, target, 1)[0]["Body"] == '{"text": "plain"}'
