"""The CDK bootstraps a node and deploys an application with a bucket notification, a bucket deployment and a nested stack."""

import shutil
from pathlib import Path

import pytest
from support.aws import receive_all
from support.deployment_tools import hosting_node, run_documented
from support.hosted import require_sandbox
from support.keys import client

HERE = Path(__file__).parent


@pytest.fixture(params=["open", "enforce"])
def node(request, monkeypatch):
    # The function that empties the bucket imports the S3 client.
    monkeypatch.setenv("NODE_PATH", str(HERE / "node_modules"))
    require_sandbox()
    with hosting_node(request.param) as node:
        yield node


def test_create_update_and_delete(node, tmp_path):
    sqs = client(node, "sqs")
    s3, stacks = client(node, "s3"), client(node, "cloudformation")

    def upload(key):
        (stack,) = stacks.describe_stacks(StackName="Uploads")["Stacks"]
        outputs = {output["OutputKey"]: output["OutputValue"] for output in stack["Outputs"]}
        source = s3.get_object(Bucket=outputs["BucketName"], Key="sources/counter.py")
        assert source["Body"].read() == (app / "counter/counter.py").read_bytes()
        s3.put_object(Bucket=outputs["BucketName"], Key=key, Body=b"one two three")
        messages = receive_all(sqs, outputs["QueueUrl"], 1, timeout_s=120)
        s3.delete_object(Bucket=outputs["BucketName"], Key=key)
        return [message["Body"] for message in messages]

    app = shutil.copytree(HERE, tmp_path / "app", ignore=shutil.ignore_patterns("node_modules"))
    (app / "node_modules").symlink_to(HERE / "node_modules")
    run_documented("cdk bootstrap", node, app)
    run_documented("cdk deploy", node, app)
    assert upload("my notes.txt") == ['"3 words"']
    for path, old, new in [
        ("app.js", ".txt", ".md"),
        ("app.js", "words", "bytes"),
        ("counter/counter.py", ".split()", ""),
    ]:
        (app / path).write_text((app / path).read_text().replace(old, new))
    run_documented("cdk deploy", node, app)
    assert upload("notes.md") == ['"13 bytes"']
    run_documented("cdk destroy", node, app)
    assert [stack["StackName"] for stack in stacks.describe_stacks()["Stacks"]] == ["CDKToolkit"]
    assert not sqs.list_queues().get("QueueUrls")
    assert client(node, "lambda").list_functions()["Functions"] == []
