"""Signatures, policies and the configuration of built-in buckets, with authentication enforced."""

import json
import socket
import tomllib
from contextlib import ExitStack
from urllib.parse import urlsplit

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError
from support import boto, nodes
from support.aws import refused
from support.buckets import allow_bucket, keys, new_bucket, notify_queue, read, records, send
from support.guarded import KEYS, User, denied, fresh, guarded_cluster, may, may_not, policy, queue
from support.keys import ROOT, client
from support.operate import levada

OTHER = "444455556666"
KEY = "a b+c=é//~d"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    audit = tmp_path_factory.mktemp("audit") / "log"
    with guarded_cluster(LEVADA_PARTITIONS="3", LEVADA_AUDIT_FILE=str(audit)) as cluster:
        cluster.nodes[0].audit = audit
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def s3(node):
    return client(node, "s3")


@pytest.fixture
def bucket(s3):
    return new_bucket(s3)


def placeholder(shape, names, name=""):
    if shape.type_name == "structure":
        return {member: placeholder(shape.members[member], names, member) for member in shape.required_members}
    return names.get(name) or {"string": "x", "integer": 1, "boolean": True, "timestamp": 1, "list": [], "blob": b"x"}[shape.type_name]


def test_every_action_is_either_authorized_or_rejected_by_name(node, bucket):
    served = tomllib.loads((nodes.ROOT / "crates/services/s3/model.toml").read_text())["actions"]
    nobody = boto.client("s3", node.endpoint, *User(node).key, parameter_validation=False)
    model, codes = nobody.meta.service_model, {}
    # The first two use other host names. DeleteObjects reports a denial for each key.
    for action in set(model.operation_names) - {"WriteGetObjectResponse", "ListDirectoryBuckets", "DeleteObjects"}:
        request = placeholder(model.operation_model(action).input_shape, {"Bucket": bucket, "CopySource": f"{bucket}/x"})
        with pytest.raises(ClientError) as caught:
            getattr(nobody, xform_name(action))(**request)
        codes[action] = caught.value.response["ResponseMetadata"]["HTTPStatusCode"]
    assert codes == {action: 403 if action in served else 501 for action in codes}
    assert nobody.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k"}]})["Errors"][0]["Code"] == "AccessDenied"
    events = [json.loads(line) for line in node.audit.read_text().splitlines() if bucket in line]
    assert (events[0]["eventName"], events[0]["requestParameters"]) == ("CreateBucket", {"bucketName": bucket})
    assert any(event.get("errorCode") for event in events)


@pytest.mark.parametrize("style", ["path", "virtual"])
@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_presigned_urls(node, s3, bucket, version, style):
    session = client(node, "sts").get_session_token()["Credentials"]
    signer = boto.client(
        "s3", f"http://localhost:{node.http_port}", session["AccessKeyId"], session["SecretAccessKey"],
        token=session["SessionToken"], signature_version=version, s3={"addressing_style": style},
    )

    def presign(action, expires=600, **parameters):
        return signer.generate_presigned_url(action, {"Bucket": bucket, "Key": KEY} | parameters, expires)

    def use(method, url, body=None, **headers):
        parts = urlsplit(url)
        return send(method, f"{node.endpoint}{parts.path}?{parts.query}", body=body, headers={"Host": parts.netloc} | headers)

    assert use("PUT", presign("put_object"), b"data").status == 200
    url = presign("get_object", ResponseContentType="text/x; a=b")
    response = use("GET", url)
    assert (response.data, response.headers["Content-Type"]) == (b"data", "text/x; a=b")
    assert use("DELETE", url).status == use("GET", url.replace("~d", "~e")).status == 403
    assert use("PUT", presign("put_object", Key="copy"), **{"x-amz-copy-source": f"{bucket}/x"}).status == 403
    assert b"Request has expired" in use("GET", presign("get_object", -100)).data
    assert read(s3, bucket, KEY) == b"data"


def test_requests_need_a_valid_signature(node, bucket):
    for key, code in (((ROOT[0], "wrong"), "SignatureDoesNotMatch"), (("unknown", ROOT[1]), "InvalidAccessKeyId")):
        with refused(code, status=403):
            client(node, "s3", key).put_object(Bucket=bucket, Key="k", Body=b"x")
    assert send("GET", f"{node.endpoint}/{bucket}").status == 403


def test_identity_and_bucket_policies(node, s3, bucket):
    arn = f"arn:aws:s3:::{bucket}"
    s3.put_object(Bucket=bucket, Key="secret")
    may_list = may("s3:ListBucket", on=arn, Condition={"StringLike": {"s3:prefix": "own/*"}})
    user = User(node, may("s3:*Object", on=f"{arn}/own/*"), may_list)("s3")
    user.put_object(Bucket=bucket, Key="own/k")
    assert user.list_objects_v2(Bucket=bucket, Prefix="own/")["KeyCount"] == 1
    with denied("s3:ListBucket"):
        keys(user, bucket)
    with denied("s3:GetObject"):
        user.copy_object(Bucket=bucket, Key="own/copy", CopySource=f"{bucket}/secret")
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(may_not("s3:*", on=[arn, f"{arn}/*"], Principal="*")))
    for caller in (user, s3):
        with denied("explicit deny"):
            read(caller, bucket, "own/k")
    s3.delete_bucket_policy(Bucket=bucket)
    assert read(user, bucket, "own/k") == b""


def test_another_account_needs_the_bucket_policy(node, s3, bucket):
    key = json.loads(levada("auth", "root-key", "--account", OTHER, "--json", endpoint=node.endpoint, environment=KEYS).stdout)
    other = client(node, "s3", (key["access_key_id"], key["secret_access_key"]))
    assert other.list_buckets()["Buckets"] == []
    with refused("BucketAlreadyExists", status=409):
        other.create_bucket(Bucket=bucket)
    with denied("s3:PutObject"):
        other.put_object(Bucket=bucket, Key="k")
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(may("s3:*", on=f"arn:aws:s3:::{bucket}*", Principal={"AWS": OTHER})))
    other.put_object(Bucket=bucket, Key="k")
    with denied("s3:DeleteBucketPolicy"):
        other.delete_bucket_policy(Bucket=bucket)
    with denied(""):
        other.put_object(Bucket=bucket, Key="k", ExpectedBucketOwner=OTHER)


def test_a_destination_must_allow_the_bucket(node, s3, bucket):
    url, arn = queue(node, Policy=allow_bucket("another"))
    with refused("InvalidArgument", "Unable to validate"):
        notify_queue(s3, bucket, arn)
    notify_queue(s3, bucket, arn, SkipDestinationValidation=True)
    s3.put_object(Bucket=bucket, Key="k")
    sqs = client(node, "sqs")
    assert "Messages" not in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=1)
    sqs.set_queue_attributes(QueueUrl=url, Attributes={"Policy": allow_bucket(bucket)})
    assert records(sqs, url, 1)[0]["s3"]["object"]["key"] == "k"


def test_a_recreated_bucket_inherits_nothing(node, s3):
    bucket, tagging = fresh(), client(node, "resourcegroupstaggingapi")
    arns = [f"arn:aws:s3:::{bucket}"]
    s3.create_bucket(Bucket=bucket, CreateBucketConfiguration={"Tags": [{"Key": "a", "Value": "1"}, {"Key": "b c", "Value": ""}]})
    assert not tagging.tag_resources(ResourceARNList=arns, Tags={"d": "2"})["FailedResourcesMap"]
    tagging.untag_resources(ResourceARNList=arns, TagKeys=["b c"])
    [listed] = tagging.get_resources(ResourceARNList=arns)["ResourceTagMappingList"]
    assert listed["Tags"] == s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == [{"Key": "a", "Value": "1"}, {"Key": "d", "Value": "2"}]
    s3.create_multipart_upload(Bucket=bucket, Key="k")
    s3.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket, CreateBucketConfiguration={"LocationConstraint": "eu-west-1"})
    assert s3.get_bucket_location(Bucket=bucket)["LocationConstraint"] == "eu-west-1"
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
    with refused("NoSuchTagSet", status=404):
        s3.get_bucket_tagging(Bucket=bucket)


def test_unsupported_features_are_named(s3, bucket):
    with refused("NotImplemented", "versioning", 501):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for words, options in (("storage classes", {"StorageClass": "GLACIER"}), ("object tags", {"Tagging": "a=b"})):
        with refused("NotImplemented", words, 501):
            s3.put_object(Bucket=bucket, Key="k", **options)


def test_an_upload_is_authorized_before_it_waits_for_a_transfer_slot(node, s3, bucket):
    url = urlsplit(s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "k"}))
    head = f"PUT {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\nContent-Length: 100000\r\nExpect: 100-continue\r\n\r\n"
    with ExitStack() as uploads:
        for _ in range(64):  # All slots of the account.
            upload = uploads.enter_context(socket.create_connection((url.hostname, url.port), timeout=60))
            upload.sendall(head.encode())
            assert b"100 Continue" in upload.recv(100)
        with denied("s3:PutObject"):
            User(node)("s3").put_object(Bucket=bucket, Key="k", Body=bytes(100_000))
