"""Uploaded functions under `levada serve --run-functions` and `levada functions host`."""

import base64
import contextlib
import json
import os
import random
import shutil
import subprocess
import venv
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from support.aws import receive_one, refused
from support.backups import small_cluster
from support.boto import client
from support.functions import Running
from support.guarded import fresh
from support.hosted import RUN_FUNCTIONS, FunctionHost, deploy, invoke, log_messages, returning, zipped
from support.limited import limited_node
from support.network import online
from support.operate import levada
from support.programs import eventually

INVALID = "InvalidParameterValueException"
TRUSTED_ORIGIN = "https://app.example"
# A sandbox has its own process IDs.
HOST_PIDS = "--sandbox=off"
NODE = {"Runtime": "nodejs22.x"}


@pytest.fixture(scope="module")
def server():
    with small_cluster(1, RUN_FUNCTIONS | {"HOST_SECRET": "s3cret", "LEVADA_HTTP_CORS_ORIGINS": TRUSTED_ORIGIN}) as cluster:
        [node] = cluster.nodes
        eventually(lambda: "hosting the functions" in node.log_text())
        yield node


@pytest.fixture
def api(server):
    return client("lambda", server.endpoint)


@pytest.fixture
def tenant(server, tmp_path):
    """The Lambda client of an account without a host, and a function that starts one."""
    key = (str(random.randrange(10**11, 10**12)), "any")
    api = client("lambda", server.endpoint, *key, read_timeout=300)
    return api, lambda *options, **more: FunctionHost(tmp_path, [server.endpoint], *options, key=key, **more)


def is_running(pid):
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rsplit(") ")[-1][0] != "Z"
    return False


def publish_layer(api, files):
    return api.publish_layer_version(LayerName=fresh(), Content={"ZipFile": zipped(files)})["LayerVersionArn"]


def test_a_function_calls_levada_as_its_role_without_the_hosts_variables(server):
    api = client("lambda", server.endpoint, region="eu-west-1")
    identity = "boto3.client('sts', endpoint_url=os.environ['AWS_ENDPOINT_URL']).get_caller_identity()['Arn']"
    name = deploy(api, returning(f"dict(os.environ), {identity}, boto3.client('sqs').meta.endpoint_url", "os, boto3"))
    environment, arn, endpoint = invoke(api, name)
    assert arn == f"arn:aws:sts::000000000000:assumed-role/app/{name}"
    assert (endpoint, environment["AWS_REGION"]) == (server.endpoint, "eu-west-1")
    assert not {"HOST_SECRET", "AWS_SHARED_CREDENTIALS_FILE", "LEVADA_RUN_FUNCTIONS"} & environment.keys()


def test_updates_apply_at_once_and_versions_retain_their_code(api):
    def code(number):
        return returning(f"{number}, os.environ['STAGE'], context.function_version")

    name = deploy(api, code(1), Environment={"Variables": {"STAGE": "a"}}, Publish=True)
    assert invoke(api, name) == [1, "a", "$LATEST"]
    for number in range(2, 14):
        api.update_function_code(FunctionName=name, ZipFile=zipped(code(number)), Publish=True)
    assert invoke(api, name) == [13, "a", "$LATEST"]
    api.update_function_configuration(FunctionName=name, Environment={"Variables": {"STAGE": "b"}})
    assert invoke(api, name) == [13, "b", "$LATEST"]
    api.create_alias(FunctionName=name, Name="live", FunctionVersion="1")
    assert invoke(api, f"{name}:live") == [1, "a", "1"]
    api.delete_function(FunctionName=name)
    assert invoke(api, deploy(api, returning("'recreated'"), name)) == "recreated"


def test_later_layers_win_and_outlive_their_deletion(api):
    first = publish_layer(api, {"python/a.py": "v = 1", "python/lib/python3.12/site-packages/b.py": "v = 1"})
    second = publish_layer(api, {"python/a.py": "v = 2"})
    name = deploy(api, returning("a.v, b.v", "a, b"), Layers=[first, second], Publish=True)
    api.delete_layer_version(LayerName=second.split(":")[6], VersionNumber=1)
    api.update_function_configuration(FunctionName=name, Layers=[first])
    assert invoke(api, name) == [1, 1]
    assert invoke(api, f"{name}:1") == [2, 1]


def test_code_is_copied_from_a_bucket(server, api, tenant):
    s3, code = client("s3", server.endpoint), {"S3Bucket": fresh(), "S3Key": "a b.zip"}
    s3.create_bucket(Bucket=code["S3Bucket"])
    with refused(INVALID, "S3 Error Code: NoSuchKey"):
        deploy(api, {}, Code=code)
    s3.put_object(Bucket=code["S3Bucket"], Key=code["S3Key"], Body=zipped(returning(7)))
    with refused("AccessDeniedException", "denied by S3", 403):
        deploy(tenant[0], {}, Code=code)
    name = deploy(api, {}, Code=code)
    s3.delete_object(Bucket=code["S3Bucket"], Key=code["S3Key"])
    assert invoke(api, name) == 7


def test_output_reaches_the_configured_log_group(server, api):
    group, logs = f"/apps/{fresh()}", client("logs", server.endpoint)
    files = returning(r"print('café'), logging.warning('two\nlines')", "logging")
    name = deploy(api, files, Runtime="python3.99", LoggingConfig={"LogGroup": group})
    assert b"The runtime is python3.99" in base64.b64decode(api.invoke(FunctionName=name, LogType="Tail")["LogResult"])
    eventually(lambda: "REPORT" in "".join(log_messages(logs, group)))
    messages = log_messages(logs, group)
    assert [message.split()[0] for message in messages] == ["START", "café", "[WARNING]", "END", "REPORT"]
    assert messages[2].endswith("\ttwo\nlines\n")


@pytest.mark.parametrize(
    ("files", "settings", "error_type"),
    [
        (returning("1 / 0"), {}, "ZeroDivisionError"),
        (returning("{1}"), {}, "Runtime.MarshalError"),
        (returning("os._exit(3)"), {}, "Runtime.ExitError"),
        (returning("'x' * 7_000_000"), {}, "Function.ResponseSizeTooLarge"),
        (returning("time.sleep(60)", "time"), {"Timeout": 1}, "Sandbox.Timedout"),
        (returning("("), {}, "Runtime.UserCodeSyntaxError"),
        (returning(1, "absent"), {}, "Runtime.ImportModuleError"),
        ({"app.py": ""}, {}, "Runtime.HandlerNotFound"),
        ({"app.py": ""}, {"Runtime": "provided.al2023"}, "Runtime.InvalidEntrypoint"),
        ({"app.py": ""}, {"Runtime": "ruby3.4"}, "Runtime.InvalidRuntime"),
    ],
)
def test_failures_have_lambdas_error_types(api, files, settings, error_type):
    assert invoke(api, deploy(api, files, **settings), fails=True)["errorType"] == error_type


def test_node_handler_styles(api):
    source = """
        const styles = {
          promise: async (context, callback, data) => data,
          callback: (context, callback, data) => { setTimeout(() => callback(null, data), 1) },
          succeed: (context, callback, data) => context.succeed(data),
          done: (context, callback, data) => context.done(null, data),
          twice: (context, callback, data) => { callback(null, data); callback(null, "second") },
          callbackFirst: async (context, callback, data) => { callback(null, data); return "returned" },
          timer: (context, callback, data) => {
            context.callbackWaitsForEmptyEventLoop = false; setInterval(() => {}, 1000); callback(null, data)
          },
          silent: () => {},
          error: (context, callback) => callback(new RangeError()),
          doneError: (context) => context.done(new RangeError()),
          fail: (context) => context.fail(new RangeError()),
          uncaught: () => { setTimeout(() => null.x, 1) },
        };
        exports.nested = { handler: ([style, data], context, callback) => styles[style](context, callback, data) };"""
    name = deploy(api, {"src/app.js": source}, Handler="src/app.nested.handler", **NODE)
    assert invoke(api, name, ["silent"]) is None
    for style in ["error", "doneError", "fail"]:
        assert invoke(api, name, [style], fails=True)["errorType"] == "RangeError"
    assert invoke(api, name, ["uncaught"], fails=True)["errorType"] == "TypeError"
    for style in ["promise", "callback", "succeed", "done", "twice", "callbackFirst", "timer"]:
        assert invoke(api, name, [style, "é" * 50_000]) == "é" * 50_000


@pytest.mark.parametrize("file", ["app.mjs", "app.js", "app.cjs"])
def test_node_modules_import_from_layers(api, file):
    layer = publish_layer(api, {"nodejs/node_modules/one/index.js": "module.exports = 1", "two.js": "module.exports = 2"})
    source = "import a from 'one'; import b from '/opt/two.js'; await 0; export const handler = async () => a + b"
    if file == "app.cjs":
        source = "exports.handler = async () => require('one') + require('/opt/two')"
    assert invoke(api, deploy(api, {file: source, "package.json": '{"type": "module"}'}, Layers=[layer], **NODE)) == 3


def test_only_started_processes_are_listed_as_idle(server, api):
    def idle():
        lines = levada("functions", "list", endpoint=server.endpoint).stdout.splitlines()
        return next(line.split()[1] for line in lines if line.startswith(name))

    name = deploy(api, returning(1))
    invoke(api, name)
    eventually(lambda: idle() == "1")


def test_a_bootstrap_in_a_layer(api):
    bootstrap = r"""#!/bin/sh
        set -euo pipefail
        api=http://$AWS_LAMBDA_RUNTIME_API/2018-06-01/runtime/invocation
        while curl -sSf -D "$TMPDIR/head" -o /dev/null "$api/next"; do
          id=$(sed -n 's/^lambda-runtime-aws-request-id: //p' "$TMPDIR/head" | tr -d '\r')
          curl -sS -d "@$LAMBDA_TASK_ROOT/$_HANDLER" "$api/$id/response"
        done"""
    layers = [publish_layer(api, {"bootstrap": bootstrap})]
    assert invoke(api, deploy(api, {"app.handler": "42"}, Runtime="provided.al2023", Layers=layers)) == 42


def test_a_missing_host_or_interpreter_is_explained(tenant, tmp_path):
    api, start_host = tenant
    name = deploy(api, {"App.class": ""}, Runtime="java21")
    with start_host(PATH=str(tmp_path), JAVA_HOME=str(tmp_path)) as host:
        assert "Install Java" in invoke(api, name, fails=True)["errorMessage"]
        host.process.terminate()
        host.ends()
    assert not list((tmp_path / "cache/hosts").iterdir())
    with refused("TooManyRequestsException", "no function host is running", 429):
        invoke(api, name)


def test_idle_processes_exit_and_credentials_are_replaced(tenant):
    api, start_host = tenant
    name = deploy(api, returning("os.getpid(), os.environ['AWS_SECRET_ACCESS_KEY']"))
    with start_host(HOST_PIDS, "--idle-timeout=1", "--recycle-after=3"):
        pid, secret = invoke(api, name)
        eventually(lambda: not is_running(pid))
        eventually(lambda: invoke(api, name)[1] != secret)


def test_functions_share_the_process_limit(tenant):
    api, start_host = tenant
    names = [deploy(api, returning("os.getpid()")) for _ in range(2)]
    with start_host(HOST_PIDS, "--max-processes=1"), ThreadPoolExecutor(6) as threads:
        pids = set(threads.map(lambda name: invoke(api, name), names * 3))
        eventually(lambda: sum(map(is_running, pids)) == 1)
        pid = invoke(api, names[0])
        assert invoke(api, names[0]) == pid
        os.kill(pid, 9)
        eventually(lambda: not is_running(pid))
        assert invoke(api, names[0]) != pid


def test_a_supervisor_takes_precedence_and_stores_its_logs(server, api, tmp_path):
    name = deploy(api, returning("'uploaded'"))
    with Running(tmp_path, server.endpoint, name):
        eventually(lambda: invoke(api, name, "local") == "local")
        assert {invoke(api, name, "local") for _ in range(5)} == {"local"}
        logs = client("logs", server.endpoint)
        eventually(lambda: "said by the function\n" in log_messages(logs, f"/aws/lambda/{name}"))


def test_results_reach_an_event_bus(server, api):
    events, sqs = client("events", server.endpoint), client("sqs", server.endpoint)
    name = deploy(api, returning("6 // event"))
    bus = {"Destination": f"arn:aws:events:us-east-1:000000000000:event-bus/{name}"}
    config = {"FunctionName": name, "MaximumRetryAttempts": 0, "DestinationConfig": {"OnSuccess": bus, "OnFailure": bus}}
    with refused(INVALID, "does not exist"):
        api.put_function_event_invoke_config(**config)
    queue = sqs.create_queue(QueueName=name)["QueueUrl"]
    events.create_event_bus(Name=name)
    events.put_rule(Name=name, EventBusName=name, EventPattern='{"source": ["lambda"]}')
    events.put_targets(Rule=name, EventBusName=name, Targets=[{"Id": "q", "Arn": f"arn:aws:sqs:us-east-1:000000000000:{name}"}])
    api.put_function_event_invoke_config(**config)
    for payload, result in [(2, "Success"), (0, "Failure")]:
        api.invoke(FunctionName=name, InvocationType="Event", Payload=str(payload))
        message = receive_one(sqs, queue, 20)
        sqs.delete_message(QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"])
        event = json.loads(message["Body"])
        assert (event["detail-type"], event["detail"]["requestPayload"]) == (f"Lambda Function Invocation Result - {result}", payload)


def test_unsafe_packages_are_rejected(api):
    link = zipfile.ZipInfo("link")
    link.external_attr = 0o120777 << 16
    for entry in ["../outside", "/outside", "a\\..\\..\\outside", link]:
        with refused(INVALID, "outside the package"):
            deploy(api, {entry: "../outside"})
    oversized = bytearray(zipped({"a": ""}, zipfile.ZIP_DEFLATED))
    size_offset = oversized.index(b"PK\x01\x02") + 24
    oversized[size_offset : size_offset + 4] = (251 << 20).to_bytes(4, "little")
    with refused(INVALID, "Unzipped size must be smaller than 262144000 bytes"):
        deploy(api, {}, Code={"ZipFile": bytes(oversized)})


@pytest.mark.parametrize(
    "header",
    [("Origin", "https://other.example"), ("Origin", TRUSTED_ORIGIN), ("Origin", "http://localhost:3000"), ("Host", "other.example")],
)
def test_web_pages_cannot_deploy(server, api, header):
    name = deploy(api, returning(1))
    functions, stacks = (client(service, server.endpoint) for service in ["lambda", "cloudformation"])
    for one in (functions, stacks):
        one.meta.events.register("before-send", lambda request, **_: request.headers.update([header]))
    stack = {"StackName": name, "TemplateBody": json.dumps({"Resources": {"Q": {"Type": "AWS::SQS::Queue"}}})}
    for call in [
        lambda: deploy(functions, returning(2)),
        lambda: publish_layer(functions, returning(2)),
        lambda: functions.update_function_code(FunctionName=name, S3Bucket="code", S3Key="a.zip"),
        lambda: functions.update_function_configuration(FunctionName=name, Handler="other.handler"),
        lambda: stacks.create_stack(**stack),
        lambda: stacks.create_change_set(**stack, ChangeSetName="c", ChangeSetType="CREATE"),
    ]:
        with pytest.raises(ClientError) as caught:
            call()
        assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] == 403


def test_web_pages_cannot_use_buckets_to_deploy(server):
    s3, location = client("s3", server.endpoint), {"Bucket": fresh(), "Key": "page.html"}
    s3.create_bucket(Bucket=location["Bucket"])
    s3.put_object(**location, Body=b"<p>", ContentType="text/html")
    assert "sandbox" in s3.get_object(**location)["ResponseMetadata"]["HTTPHeaders"]["content-security-policy"]
    s3.meta.events.register("before-send", lambda request, **_: request.headers.update(Origin="https://other.example"))
    with pytest.raises(ClientError) as caught:
        s3.put_object(**location, Body=b"replaced")
    assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] == 403


@pytest.mark.parametrize(
    ("setting", "value"),
    [("LEVADA_HTTP_LISTEN", "0.0.0.0:{}"), ("LEVADA_PUBLIC_URL", "http://broker.example"), ("LEVADA_HTTP_CORS_ORIGINS", "*")],
)
def test_an_exposed_open_node_runs_no_code(setting, value, tmp_path):
    cluster = small_cluster(1, {"LEVADA_AUTH": "open"})
    [node] = cluster.nodes
    node.environment[setting] = value.format(node.http_port)
    with cluster:
        host = levada("functions", "host", "--cache", tmp_path, endpoint=node.endpoint, check=False)
        assert host.returncode == 1 and "Refusing to run uploaded code" in host.stderr
        node.kill()
        node.environment |= RUN_FUNCTIONS
        assert node.launch().ends_within(60) and "cannot use --run-functions" in node.log_text()


@pytest.fixture
def bare_python(tmp_path):
    """A PATH whose Python has no packages."""
    venv.create(tmp_path / "venv", symlinks=True)
    return str(tmp_path / "venv/bin")


def test_a_missing_sdk_is_explained(tenant, bare_python):
    api, start_host = tenant
    with start_host(PATH=bare_python):
        message = invoke(api, deploy(api, returning(1, "boto3")), fails=True)["errorMessage"]
    assert "downloads are disabled" in message and "pip install" in message


@pytest.mark.slow
def test_boto3_is_downloaded_once(tenant, bare_python, tmp_path):
    api, start_host = tenant
    subprocess.run([f"{bare_python}/python3", "-m", "ensurepip"], check=True)
    # The host stays on the node's network, where pip cannot reach an index.
    wheels = str(tmp_path / "wheels")
    with online():
        subprocess.run([f"{bare_python}/python3", "-m", "pip", "download", "--quiet", "--dest", wheels, "boto3"], check=True)
    for downloads in (True, False):
        with start_host(PATH=bare_python, downloads=downloads, PIP_NO_INDEX="1", PIP_FIND_LINKS=wheels):
            assert "/cache/sdk/" in invoke(api, deploy(api, returning("boto3.__file__", "boto3")))


@pytest.mark.slow
def test_the_javascript_sdk_is_downloaded(tenant, tmp_path):
    api, start_host = tenant
    source = """
        import { S3 } from "@aws-sdk/client-s3";
        const s3 = new S3({ endpoint: process.env.AWS_ENDPOINT_URL });
        export const handler = async (Bucket) => (await s3.createBucket({ Bucket }), (await s3.listBuckets()).Buckets[0].Name);"""
    # The host stays on the node's network, and only npm may leave it.
    if host_network := os.environ.get("LEVADA_TEST_HOST_NETWORK"):
        (tmp_path / "npm").write_text(f'#!/bin/sh\nexec nsenter --net={host_network} "{shutil.which("npm")}" "$@"\n')
        (tmp_path / "npm").chmod(0o755)
    with start_host(downloads=True, NODE_PATH="", PATH=f"{tmp_path}:{os.environ['PATH']}") as host:
        name = deploy(api, {"app.mjs": source}, **NODE)
        eventually(lambda: "installed the AWS SDK" in host.log(), 300)
        assert invoke(api, name, name) == name


@pytest.mark.slow
def test_large_packages_do_not_accumulate_in_memory(tmp_path):
    size = (50 << 20) - 1000
    with limited_node(peak_mib=500) as node, FunctionHost(tmp_path, [node.endpoint]):
        api = client("lambda", node.endpoint, read_timeout=300)
        name = deploy(api, returning(0))
        for _ in range(11):
            package = zipped(returning("os.path.getsize('data')") | {"data": os.urandom(size)})
            api.update_function_code(FunctionName=name, ZipFile=package, Publish=True)
        assert invoke(api, f"{name}:1") == size
        with refused("RequestEntityTooLargeException", status=413):
            deploy(api, {"data": bytes(50 << 20)})


@pytest.mark.slow
def test_java_handlers(api, tmp_path):
    libraries = ["com.amazonaws:aws-lambda-java-core:1.2.3", "com.amazonaws:aws-lambda-java-events:3.14.0", "joda-time:joda-time:2.10.8"]
    for artifact in libraries:
        with online():
            subprocess.run(["mvn", "-q", "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={tmp_path}/lib"], cwd=tmp_path, check=True)
    subprocess.run(["javac", "-cp", "lib/*", "-d", ".", Path(__file__).parents[1] / "fixtures/Handlers.java"], cwd=tmp_path, check=True)
    files = {str(path.relative_to(tmp_path)): path.read_bytes() for path in tmp_path.rglob("*.*")}
    name, time = deploy(api, files, Runtime="java21"), "2026-01-02T03:04:05.000Z"
    order = {"id": 2**53 + 1, "items": [{"name": 'é\n"😀', "price": 1.5}], "extra": {"a": [1, 2.5, True, None]}}
    for handler, event, expected in [
        ("$Orders", order | {"unknown": 1}, order),
        ("$Streams", [1], [1]),
        ("::sqs", {"Records": [{"messageId": "m", "eventSourceARN": "q"}]}, {"batchItemFailures": [{"itemIdentifier": "qm"}]}),
        ("::sns", {"Records": [{"Sns": {"Message": "hi", "Timestamp": time}}]}, ["hi", time]),
        ("::kinesis", {"Records": [{"kinesis": {"data": "aGk=", "approximateArrivalTimestamp": 1.5}}]}, ["hi", 1500]),
        ("::s3", {"Records": [{"eventTime": time, "s3": {"object": {"key": "a+b", "size": 3}}}]}, ["a b", 3, name]),
    ]:
        api.update_function_configuration(FunctionName=name, Handler=f"Handlers{handler}")
        assert invoke(api, name, event) == expected
    assert invoke(api, name, {"Records": []}, fails=True)["errorType"] == "java.lang.IndexOutOfBoundsException"


def test_a_promise_that_never_settles_is_an_error(api):
    unsettled = deploy(api, {"app.js": "exports.handler = async () => { await new Promise(() => {}) }"}, **NODE)
    assert invoke(api, unsettled, fails=True)["errorType"] == "Runtime.NodeJsExit"
    assert invoke(api, deploy(api, {"app.js": "exports.handler = (event, context, callback) => {}"}, **NODE)) is None
