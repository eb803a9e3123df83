"""`aws cloudformation deploy`, `levada stacks check` and `levada serve --template`."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from support import boto
from support.hosted import PATH
from support.nodes import Node, NotReady, binary, free_ports
from support.stacks import delete, deploy, outputs, queue, reasons, resource, template, wait

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/services/cloudformation.md").read_text()
HANDLERS = {
    "python3.13": """import cfnresponse
def handler(event, context):
    cfnresponse.send(event, context, "SUCCESS", {"Text": event["ResourceProperties"]["Text"].upper()}, "id")
""",
    # Like CDK's handlers, it disregards the URL's scheme and port.
    "nodejs22.x": """exports.handler = (event) => new Promise((resolve) => {
  const { hostname, pathname: path } = new URL(event.ResponseURL);
  const Data = { Text: event.ResourceProperties.Text.toUpperCase() };
  require("https").request({ hostname, path, method: "PUT" }, () => resolve())
    .end(JSON.stringify({ Status: "SUCCESS", PhysicalResourceId: "id", Data }));
});
""",
}


@pytest.fixture
def own_node(tmp_path):
    environment = {"LEVADA_TEMPLATE": str(tmp_path / "my_app.json"), "LEVADA_PARTITIONS": "2"}
    node = Node(tmp_path, free_ports(1)[0], environment=environment)
    yield node
    node.kill()


@pytest.mark.slow
def test_the_documented_commands(endpoint, tmp_path):
    (tmp_path / "orders.yaml").write_text(re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL)[0])
    script = "".join(re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)).replace("http://127.0.0.1:4566", endpoint)
    environment = {"PATH": f"{Path(sys.executable).parent}:{Path(binary()).parent}:{os.environ['PATH']}", "HOME": str(tmp_path)}
    output = subprocess.check_output(["bash", "-euc", script], env=environment, cwd=tmp_path, text=True)
    assert output.count("Successfully created/updated stack") == 2
    assert "order 17" in output
    assert "QueueUrls" not in boto.client("sqs", endpoint).list_queues(QueueNamePrefix="orders-Queue")


def test_check_knows_the_documented_types(tmp_path):
    rows = re.findall(r"^\| `(AWS::\w+)` \| (.*) \|$", PAGE, re.MULTILINE)
    types = [f"{service}::{name}" for service, names in rows for name in re.findall(r"`(\w+)`", names)]
    assert "AWS::SQS::Queue" in types
    file = tmp_path / "all.json"
    file.write_text(json.dumps(template(Vpc=resource("AWS::EC2::VPC"), **{f"R{n}": resource(name) for n, name in enumerate(types)})))
    result = subprocess.run([binary(), "stacks", "check", "--json", file], capture_output=True, check=False)
    unsupported = [error for error in json.loads(result.stdout)["errors"] if "resource type" in error]
    assert (result.returncode, unsupported) == (1, ["Vpc: resource type AWS::EC2::VPC is not supported"])


def test_a_node_deploys_its_template_before_it_is_ready(own_node, tmp_path):
    file, sqs = tmp_path / "my_app.json", boto.client("sqs", own_node.endpoint)
    file.write_text(json.dumps(template(Queue=queue(DelaySeconds=9999))))
    with pytest.raises(NotReady, match=r"Queue: .*DelaySeconds"):
        own_node.start()
    for name in ("first", "first", "second"):
        file.write_text(json.dumps(template(Queue=queue(QueueName=name))))
        own_node.start()
        assert sqs.list_queues()["QueueUrls"] == [f"{own_node.endpoint}/000000000000/{name}"]
        own_node.kill()


@pytest.mark.parametrize("runtime", HANDLERS)
def test_a_function_implements_a_custom_resource(own_node, tmp_path, runtime):
    function = resource("AWS::Serverless::Function", Runtime=runtime, Handler="index.handler", Timeout=60, InlineCode=HANDLERS[runtime])
    token = {"Fn::GetAtt": "Function.Arn"}
    body = template(Function=function, Upper=resource("Custom::Upper", ServiceToken=token, Text="hello"))
    body |= {"Transform": "AWS::Serverless-2016-10-31", "Outputs": {"Text": {"Value": {"Fn::GetAtt": "Upper.Text"}}}}
    (tmp_path / "my_app.json").write_text(json.dumps(body))
    own_node.environment |= {"LEVADA_RUN_FUNCTIONS": "true", "LEVADA_DOWNLOAD_SDKS": "false", "PATH": PATH}
    cfn = boto.client("cloudformation", own_node.start(120).endpoint)
    assert outputs(wait(cfn, "my-app")) == {"Text": "HELLO"}
    body["Resources"]["Crashes"] = resource("Custom::Upper", ServiceToken=token)
    deploy(cfn, "my-app", body, "UPDATE_ROLLBACK_COMPLETE")
    assert "failed without sending a response" in reasons(cfn, "my-app")
    delete(cfn, "my-app")
