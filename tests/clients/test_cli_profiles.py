"""Every command reaches a node that enforces authentication, over HTTPS, with nothing but AWS_PROFILE."""

import contextlib
import json
import os
import re
import shlex
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import boto3
import pytest
from support.aws import eventually
from support.endpoints import HttpEndpoint
from support.hosted import PATH, deploy, execution_role, invoke, returning
from support.nodes import Node, binary, free_ports
from support.store import Store

KEY, SECRET = "AKIAROOTROOTROOTROOT", "hush" * 10
KEYS = f"aws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\n"
REGION = "eu-west-1"
ROLE = "arn:aws:iam::000000000000:role/operator"
TIMEOUT_S = 120

# Command lines, and text that they print only after the node has authenticated them. One node cannot change its membership, so
# some expect the operation's own error.
COMMANDS = {
    "alarms list": "alarm",
    f"alarms ready --tell arn:aws:sns:{REGION}:000000000000:news": "orders",
    "alarms show nope": "alarm nope does not exist",
    "api-destinations delete nope": "API destination nope does not exist",
    "api-destinations list": "last error",
    "api-destinations pause nope": "API destination nope does not exist",
    "api-destinations resume nope": "API destination nope does not exist",
    "api-destinations show nope": "API destination nope does not exist",
    "auth mode": "enforce",
    "auth revoke-root-keys --account 999988887777": "root sessions of account 999988887777",
    "auth root-key --account 111122223333": "export AWS_ACCESS_KEY_ID",
    "backup copy --allow-plaintext-secrets": "is complete",
    "bench --messages 1 --connections 1": "receive and delete",
    "cluster add nope": "is not a host and a port",
    "cluster cancel": "no membership change",
    "cluster drain nope": "unknown cluster member",
    "cluster partitions 0": "can only be increased",
    "cluster rebalance": "has its preferred leader",
    "cluster remove nope": "unknown cluster member",
    "cluster replace nope": "unknown cluster member",
    "cluster status": "leads",
    "cluster transfer --partition 1 --to nope": "unknown cluster member",
    "cluster undrain nope": "unknown cluster member",
    "cluster wait": "no membership change",
    "credentials": "not signed in",
    "doctor": "  ok  ",
    "firehose flush nope": "delivery stream nope does not exist",
    "firehose list": "delivery stream",
    "firehose preview nope {}": "delivery stream nope does not exist",
    "firehose replay nope": "delivery stream nope does not exist",
    "firehose show nope": "delivery stream nope does not exist",
    "functions list": "function",
    "functions logs nope": "function nope does not exist",
    "functions pause nope": "function nope does not exist",
    "functions resume nope": "function nope does not exist",
    "functions rewind nope": "function nope does not exist",
    "functions show nope": "function nope does not exist",
    "functions test-filter nope {}": "function nope does not exist",
    "iam explain root sqs:SendMessage": "is allowed",
    "iam issuer https://issuer.test --keys /dev/null": "invalid identity provider key set",
    "import queues.conf": "imported",
    "kubernetes pre-stop --pod a-0 --namespace a --service a --linger-secs 0": "transferred leadership",
    "lease list": f"no applications with a lease table in {REGION}",
    "lease show nope": f"application nope does not exist in {REGION}",
    "login": "single sign-on is not configured",
    "logout": "not signed in",
    "outbox list --json": '"entries"',
    "outbox show nope": "nope",
    "queues list": "orders",
    "queues peek orders": "hello",
    "queues release orders nope": "no such message is in flight",
    "queues show orders": "VisibilityTimeout",
    "rules test --bus nope {}": "event bus nope does not exist",
    "sql --declare -e 'SELECT * FROM clicks'": "`page` STRING",
    "quotas list": "stored_bytes",
    "quotas set 111122223333 --connections 7": "override",
    "quotas show": "000000000000",
    "quotas unset 111122223333": "unlimited",
    "streams list": "clicks",
    "streams peek clicks": "home",
    "streams show clicks": "shardId-",
    "remotes delete nope": "remote nope is not configured",
    "remotes list": "last error",
    "remotes pause nope": "remote nope is not configured",
    "remotes resume nope": "remote nope is not configured",
    "remotes show nope": "remote nope is not configured",
    "reset": "serve --dev",
    f"pipes create nope --source arn:aws:sqs:{REGION}:000000000000:nope --target arn:aws:sqs:{REGION}:000000000000:orders --role {ROLE}": "does not exist",
    "pipes delete nope": "Pipe nope does not exist",
    "pipes list": "last error",
    "pipes pause nope": "Pipe nope does not exist",
    "pipes resume nope": "Pipe nope does not exist",
    "pipes show nope": "pipe nope does not exist",
    f"schedules create nope --expression 'rate(0 days)' --target arn:aws:sqs:{REGION}:000000000000:orders --role {ROLE}": "rate(0 days)",
    "schedules delete nope": "nope does not exist",
    "schedules list": "expression",
    "schedules pause nope": "nope does not exist",
    "schedules resume nope": "nope does not exist",
    "schedules show nope": "nope does not exist",
    "scrub status": "last pass",
    "tables delete nope": "table nope does not exist",
    "tables items nope": "table nope does not exist",
    "tables list": "consumers",
    "tables pause nope": "table nope does not exist",
    "tables resume nope": "table nope does not exist",
    "tables show nope": "table nope does not exist",
    "tiering adopt": "tiered storage is not configured",
    "tiering status": "Tiered storage is off",
    "topics list": "news",
    "topics show news": "news",
    "trace disable": "000000000000",
    "trace enable --percent 7": "7 %",
    "trace nope": "no steps found",
    "trace reset": "100 %",
    "trace status": "000000000000",
    "upgrade finalize": "is final",
    "upgrade hold --cancel": "automatically",
    "upgrade status": "newest format",
    "video list": "video stream",
}
# Each of these has a test named after it.
WITH_OWN_TEST = {"agent", "functions host", "functions run", "kubernetes members", "outbox follow", "restore", "video put"}
OFFLINE = {"agent check", "certs create", "certs secret", "cluster readdress", "completions", "recover", "serve", "stacks check", "version"}


def aws(node, service):
    keys = {"aws_access_key_id": KEY, "aws_secret_access_key": SECRET}
    return boto3.client(service, endpoint_url=node.endpoint, region_name=REGION, **keys)


def allow(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    port, tls_port = free_ports(2)
    environment = {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": KEY, "LEVADA_ROOT_SECRET_KEY": SECRET}
    node = Node(tmp_path_factory.mktemp("node"), port, tls_port=tls_port, environment=environment)
    try:
        node.start()
        sqs, kinesis = aws(node, "sqs"), aws(node, "kinesis")
        sqs.send_message(QueueUrl=sqs.create_queue(QueueName="orders")["QueueUrl"], MessageBody="hello")
        aws(node, "sns").create_topic(Name="news")
        kinesis.create_stream(StreamName="clicks", ShardCount=1)
        kinesis.get_waiter("stream_exists").wait(StreamName="clicks", WaiterConfig={"Delay": 1})
        kinesis.put_record(StreamName="clicks", PartitionKey="a", Data=b'{"page": "home"}')
        yield node
    finally:
        node.stop()


class Shell:
    """A home directory with the profile `prod`, and no operator token."""

    def __init__(self, home, node):
        self.home = home
        self.environment = {"HOME": str(home), "PATH": os.environ["PATH"], "AWS_PROFILE": "prod"}
        self.settings = f"endpoint_url = {node.https_endpoint}\nregion = {REGION}\nca_bundle = {node.certificate}\n"
        (home / ".aws").mkdir()
        self.configure("", f"[prod]\n{KEYS}")

    def write(self, name, text):
        (self.home / name).write_text(text)

    def configure(self, config, credentials=""):
        self.write(".aws/config", f"[profile prod]\n{self.settings}{config}")
        self.write(".aws/credentials", credentials)

    def output(self):
        text = (self.home / "output").read_text()
        assert SECRET not in text
        return text

    @contextlib.contextmanager
    def start(self, line, **variables):
        command, environment = [binary(), *shlex.split(line)], self.environment | variables
        with (self.home / "output").open("w") as output:
            process = subprocess.Popen(command, cwd=self.home, env=environment, stdout=output, stderr=output)
        try:
            yield process
        finally:
            process.kill()
            process.wait()

    def run(self, line, **variables):
        with self.start(line, **variables) as process:
            process.wait(TIMEOUT_S)
        return self.output()

    def wait_for(self, text):
        with contextlib.suppress(AssertionError):
            eventually(lambda: text in self.output(), timeout_s=TIMEOUT_S)
        assert text in self.output()


@pytest.fixture
def shell(tmp_path, node):
    return Shell(tmp_path, node)


def subcommands(*path):
    usage = subprocess.run([binary(), *path, "--help"], capture_output=True, text=True, check=True).stdout
    names = re.findall(r"^  (\S+)", usage.partition("\nCommands:\n")[2].partition("\n\n")[0], re.MULTILINE)
    return [leaf for name in names if name != "help" for leaf in subcommands(*path, name)] or [" ".join(path)]


def test_every_subcommand_is_covered():
    remaining = {name for name in subcommands() if not any(f"{line} ".startswith(f"{name} ") for line in COMMANDS)}
    assert remaining - WITH_OWN_TEST == OFFLINE
    assert all(f"test_{name.replace(' ', '_')}" in globals() for name in WITH_OWN_TEST)


@pytest.mark.parametrize("line", COMMANDS)
def test_command(shell, line):
    shell.write("queues.conf", "queues { imported {} }")
    output = shell.run(line)
    assert COMMANDS[line] in output and "AWS_SECRET_ACCESS_KEY" not in output.partition("export")[0], output


@contextlib.contextmanager
def agent(shell, node):
    """Yields a function that appends a line to the agent's file, and waits until it is in the queue."""
    sqs = aws(node, "sqs")
    url = sqs.create_queue(QueueName=shell.home.name)["QueueUrl"]
    shell.write("agent.toml", f"[[flows]]\nfiles = 'app.log'\nqueue = '{shell.home.name}'\nmax_buffer_age_ms = 0")

    def deliver(line):
        with (shell.home / "app.log").open("a") as log:
            print(line, file=log)
        eventually(lambda: line in str(sqs.receive_message(QueueUrl=url).get("Messages")), timeout_s=TIMEOUT_S)

    with shell.start("agent --config agent.toml"):
        yield deliver


def test_agent(shell, node):
    """It also picks up rotated keys."""
    shell.configure("", "[prod]\naws_access_key_id = old\naws_secret_access_key = old")
    shell.write("app.log", "first\n")
    with agent(shell, node) as deliver:
        shell.wait_for("check AWS_PROFILE")
        shell.configure("", f"[prod]\n{KEYS}")
        deliver("second")


@pytest.mark.parametrize("flag", ["", "--profile prod"])
def test_functions_run(shell, node, flag):
    """The function's own SDK gets the profile too."""
    name = shell.home.name
    client = f"boto3.client('sqs', endpoint_url='{node.https_endpoint}')"
    shell.write("app.py", f"import boto3\nsqs = {client}\ndef handler(*_): return sqs.list_queues()['QueueUrls']")
    overridden = {"AWS_PROFILE": "other", "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"} if flag else {}
    line = f"functions run {name} {flag} --concurrency 1 --timeout 60 --memory 512"
    with shell.start(f"{line} -- {sys.executable} -m awslambdaric app.handler", **overridden):
        shell.wait_for(f"arn:aws:lambda:{REGION}")
        assert b"/orders" in aws(node, "lambda").invoke(FunctionName=name)["Payload"].read()


def test_functions_host(shell, node):
    """A hosted function trusts the host's CA bundle, but uses its own role."""
    functions, role = aws(node, "lambda"), execution_role(aws(node, "iam"))
    sts = "boto3.client('sts', endpoint_url=os.environ['AWS_ENDPOINT_URL'])"
    name = deploy(functions, returning(f"{sts}.get_caller_identity()['Arn']", "os, boto3"), Role=role)
    with shell.start(f"functions host --no-download --cache {shell.home}/cache", PATH=PATH):
        shell.wait_for("hosting the functions")
        assert ":assumed-role/" in invoke(functions, name)


def test_kubernetes_members(shell):
    """Outside a pod it only polls the node's status, and prints nothing unless that fails."""
    runs = credential_process(shell, timedelta(0))
    with shell.start("kubernetes members --pod a-0 --namespace a --service a"):
        eventually(lambda: runs() >= 2, timeout_s=TIMEOUT_S)
    assert len(shell.output().splitlines()) == 1, shell.output()


def test_outbox_follow(shell, node):
    with shell.start("outbox follow"):
        shell.wait_for("waiting for new outbox messages")
        aws(node, "sns").publish(PhoneNumber="+15555550100", Message="your code")
        shell.wait_for("your code")


def test_restore(shell):
    with Store() as store:
        shell.configure(f"{KEYS}services = own\n[services own]\ns3 =\n  endpoint_url = {store.endpoint}\n")
        assert "is complete" in shell.run("backup s3://backups/profile --allow-plaintext-secrets")
        assert "of the new cluster" in shell.run("restore s3://backups/profile --data restored")


def test_video_put(shell):
    encode = "ffmpeg -v error -f lavfi -i testsrc=size=64x64:duration=1 -c:v libx264 -pix_fmt yuv420p yard.mkv"
    subprocess.run(encode.split(), cwd=shell.home, check=True)
    assert "in 1 fragments" in shell.run("video put yard.mkv --stream yard")


def credential_process(shell, lifetime):
    """Configures one, and returns a function that counts its runs."""
    expiry = (datetime.now(UTC) + lifetime).isoformat()
    shell.write("my keys", json.dumps({"Version": 1, "AccessKeyId": KEY, "SecretAccessKey": SECRET, "Expiration": expiry}))
    shell.write("runs", "")
    shell.configure("credential_process = echo >> runs; cat 'my keys'")
    return lambda: (shell.home / "runs").stat().st_size


@pytest.mark.parametrize("hours", [0, 1])
def test_credentials_are_cached_until_they_expire(shell, hours):
    runs = credential_process(shell, timedelta(hours=hours))
    assert "VisibilityTimeout" in shell.run("queues show orders")
    assert (runs() == 1) == (hours > 0)


def test_role_is_assumed_at_the_node(shell, node):
    iam = aws(node, "iam")
    user = iam.create_user(UserName="ann")["User"]["Arn"]
    key = iam.create_access_key(UserName="ann")["AccessKey"]
    trust = allow(Action="sts:AssumeRole", Principal={"AWS": user}, Condition={"StringEquals": {"sts:ExternalId": "x1"}})
    iam.create_role(RoleName="operator", AssumeRolePolicyDocument=trust)
    iam.put_role_policy(RoleName="operator", PolicyName="all", PolicyDocument=allow(Action="*", Resource="*"))
    source = f"[ann]\naws_access_key_id = {key['AccessKeyId']}\naws_secret_access_key = {key['SecretAccessKey']}"
    shell.configure(f"role_arn = {ROLE}\nsource_profile = ann", source)
    assert "AssumeRole failed with 403 AccessDenied" in shell.run("queues show orders")
    shell.configure(f"role_arn = {ROLE}\nsource_profile = ann\nexternal_id = x1", source)
    assert "VisibilityTimeout" in shell.run("queues show orders")


@pytest.mark.parametrize(
    ("config", "error"),
    [
        ("", "Admin operations require the access key"),
        ("sso_session = work", "sso_session is not supported"),
        (f"role_arn = {ROLE}\nsource_profile = prod", "forms a cycle"),
        (f"role_arn = {ROLE}\nsource_profile = gone", 'profile "gone" was not found'),
        (f"aws_secret_access_key {SECRET}", "config: line 5"),
        (f"aws_secret_access_key = {SECRET}", "set both"),
        (f"credential_process = echo {SECRET}", "expected JSON"),
        ("credential_process = exit 3", "exit status: 3"),
        ("ca_bundle = /dev/null", "expected certificates"),
    ],
)
def test_unusable_profile_is_explained(shell, config, error):
    shell.configure(config)
    assert error in shell.run("queues list")


def test_missing_profile_is_an_error(shell, node):
    assert 'profile "typo" was not found' in shell.run(f"queues list --endpoint {node.endpoint}", AWS_PROFILE="typo")


def test_unusable_default_profile_is_skipped(shell, node):
    shell.write(".aws/config", f"[default]\n{shell.settings}sso_session = work")
    assert "orders" in shell.run("queues list", AWS_PROFILE="", LEVADA_DATA_DIR=str(node.data_dir))
    assert "sso_session is not supported" in shell.run("queues list", AWS_PROFILE="")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_saved_on_windows_are_read(shell, encoding):
    for path in (shell.home / ".aws").iterdir():
        path.write_text(path.read_text(), encoding, newline="\r\n")
    assert "orders" in shell.run("queues list")


def test_certificate_is_verified(shell, node):
    shell.write(".aws/config", f"[profile prod]\nendpoint_url = {node.https_endpoint}")
    assert "failed to verify" in shell.run("auth mode")
    assert shell.run(f"auth mode --ca-bundle {node.certificate}") == "enforce\n"
    assert shell.run("auth mode", AWS_CA_BUNDLE=str(node.certificate)) == "enforce\n"


def test_other_servers_get_no_credentials(shell, node):
    requests = []

    def redirect(request):
        requests.append(request)
        return 307, "", {"Location": f"{node.endpoint}/_levada/status"}

    with HttpEndpoint(redirect) as other:
        assert "`page`" in shell.run("sql --declare -e 'SELECT * FROM clicks'", HTTPS_PROXY=other.url)
        assert not requests
        output = shell.run("queues list", AWS_ENDPOINT_URL=other.url, LEVADA_DATA_DIR=str(node.data_dir))
    assert "is not a Levada node" in output and "orders" in output
    assert [{name.lower() for name in request.headers} for request in requests] == [{"accept", "host", "user-agent"}]


def test_an_unreachable_object_store_does_not_replace_the_default_endpoint(shell):
    with HttpEndpoint(lambda _: (503, "", {})) as store:
        output = shell.run("cluster status", AWS_PROFILE="", AWS_ENDPOINT_URL=store.url)
    assert "ignoring AWS_ENDPOINT_URL and using" in output and "127.0.0.1:4566" in output
