"""`levada serve --dev`, and the paths of LocalStack and ElasticMQ."""

import os
import re
import socket
import subprocess
from contextlib import ExitStack

import pytest
import requests
from support.aws import receive_one, refused
from support.backups import small_cluster
from support.boto import client
from support.hosted import PATH, deploy, invoke, returning
from support.keys import ROOT as ROOT_KEY
from support.nodes import ROOT, binary, free_ports
from support.operate import levada
from support.programs import Program, eventually

REACHABLE = {"LEVADA_HTTP_LISTEN": "0.0.0.0", "LEVADA_AUTH": "open"}
HOSTING = "hosting the functions"


@pytest.fixture
def serve(tmp_path):
    def start(*options, until="Ready.\n", **variables):
        [port] = free_ports(1)
        environment = {"PATH": PATH, "TMPDIR": str(tmp_path), "LEVADA_DOWNLOAD_SDKS": "false"} | variables
        node = Program([binary(), "serve", f"--port={port}", *options], tmp_path / f"{port}.log", env=environment, cwd=tmp_path)
        node.endpoint = f"http://127.0.0.1:{port}"
        stack.callback(lambda: print(node.log()))
        stack.callback(node.kill)
        node.says(until)
        return node

    with ExitStack() as stack:
        yield start


def scripts(directory, files):
    for name, text in files.items():
        (directory / "init" / name).parent.mkdir(exist_ok=True, parents=True)
        (directory / "init" / name).write_text(text)
    return {"LEVADA_DEV_INIT_DIR": str(directory / "init")}


def queue_names(sqs):
    return [url.rsplit("/")[-1] for url in sqs.list_queues().get("QueueUrls", [])]


def test_the_guide(serve, tmp_path):
    node = serve("--dev")
    commands = re.findall(r"^```sh\n(.*?)^```$", (ROOT / "docs/guides/development.md").read_text(), re.M | re.S)
    script = "".join(commands).replace("http://127.0.0.1:4566", node.endpoint)
    subprocess.run(["bash", "-euc", script], cwd=tmp_path, env={"PATH": f"{binary().parent}:{PATH}"}, check=True)
    assert [(tmp_path / name).read_text() for name in ("first.json", "second.json")] == ['"hello"', '"howdy"']
    assert client("lambda", node.endpoint).list_functions()["Functions"] == []
    assert list(tmp_path.glob("levada-dev-*"))
    node.process.terminate()
    node.ends()
    assert not list(tmp_path.glob("levada-dev-*"))


def test_a_reset_restores_only_the_configured_resources(serve, tmp_path):
    (tmp_path / "levada.toml").write_text('[[queues]]\nname = "declared"')
    send = 'curl -sf "$AWS_ENDPOINT_URL/queue/declared?Action=SendMessage&MessageBody=seed"'
    node = serve("--dev", "--config=levada.toml", **scripts(tmp_path, {"seed.sh": send}))
    for path in ("_levada/reset", "_localstack/state/reset"):
        sqs, api, s3 = client("sqs", node.endpoint), client("lambda", node.endpoint), client("s3", node.endpoint, "111122223333")
        assert (queue_names(sqs), s3.list_buckets()["Buckets"]) == (["declared"], [])
        assert receive_one(sqs, "declared")["Body"] == "seed"
        assert invoke(api, deploy(api, returning(repr(path)), "same")) == path
        sqs.create_queue(QueueName="added")
        s3.create_bucket(Bucket="added")
        assert requests.post(f"{node.endpoint}/{path}").status_code == 200
        assert queue_names(sqs) == ["declared"]


def test_purges_need_no_wait(serve):
    sqs = client("sqs", serve("--dev").endpoint)
    url = sqs.create_queue(QueueName="q")["QueueUrl"]
    for _ in range(2):
        sqs.send_message(QueueUrl=url, MessageBody="x")
        sqs.purge_queue(QueueUrl=url)
        assert not sqs.receive_message(QueueUrl=url).get("Messages")


def test_readiness_waits_for_the_init_scripts(serve, tmp_path):
    settings = scripts(tmp_path, {
        "2 b.py": "print('step 2')",
        "1.sh": "echo step 1; until [[ -e proceed ]]; do sleep 0.05; done",
        "0/3.SH": "echo step 3",
        "..data/1.sh": "false",
        "notes.txt": "false",
    })
    node = serve("--dev", until="step 1", **settings)
    for status in (503, 200):
        for path in ("health/ready", "health", "_localstack/health"):
            response = requests.get(f"{node.endpoint}/{path}")
            assert response.status_code == status
        assert '"sqs": "running"' in response.text
        assert requests.get(f"{node.endpoint}/_localstack/init/ready").json()["completed"] == (status == 200)
        (tmp_path / "proceed").touch()
        node.says("Ready.")
    assert re.findall(r"step \d|Ready", node.log()) == ["step 1", "step 2", "step 3", "Ready"]


def test_a_failing_script_fails_the_start(serve, tmp_path):
    node = serve("--dev", until="a.sh failed", **scripts(tmp_path, {"a.sh": "#!/bin/sh -e\r\necho no such queue >&2; false; true\r\n"}))
    assert node.process.wait() == 1
    assert "no such queue" in node.log() and "Ready." not in node.log()


def test_scripts_from_windows_run_and_find_their_neighbors(serve, tmp_path):
    shell = '#!/bin/bash\nset -eu\n. "$(dirname "$0")/lib/name.sh"\necho "ran $name $(cat "${BASH_SOURCE%/*}/../data")."\n'
    files = {
        "1.sh": shell.replace("\n", "\r\n").encode(),
        "2.sh": shell.encode("utf-8-sig"),
        "3.sh": shell.replace("\n", "\r\n").encode("utf-16"),
        "4.sh": shell.encode(),
        "5.py": "print('ran é 1.')\r\n".encode("utf-16"),
        "lib/name.sh": "name=é\r\n".encode(),
    }
    settings = scripts(tmp_path, dict.fromkeys(files, ""))
    (tmp_path / "data").write_text("1")
    for name, content in files.items():
        (tmp_path / "init" / name).write_bytes(content)
    (tmp_path / "init/1.sh").chmod(0o755)
    node = serve("--dev", **settings)
    assert node.log().count("ran é 1.\n") == 5
    node.process.terminate()
    node.ends()
    assert {name: (tmp_path / "init" / name).read_bytes() for name in files} == files


def test_a_configured_region_overrides_the_default(serve, tmp_path):
    settings = scripts(tmp_path, {
        "1.sh": 'echo "first $AWS_DEFAULT_REGION"',
        "2.sh": r"mkdir ~/.aws; printf '[default]\nregion = eu-west-1' >~/.aws/config; env | grep DEFAULT_ || echo unset",
        "3.sh": 'echo "last $AWS_DEFAULT_REGION"',
    })
    log = serve("--dev", HOME=str(tmp_path), LEVADA_REGION="us-west-2", **settings).log()
    assert "first us-west-2" in log and "unset\n" in log and "last eu-west-1" in log


@pytest.mark.slow
def test_the_images_cli_uses_the_configured_region(serve, tmp_path):
    aws = f"sh {ROOT}/packages/dev-image/bin/aws"
    script = f"{aws} sqs create-queue --queue-name a; aws configure set default.region eu-west-1; {aws} sqs create-queue --queue-name b"
    node = serve("--dev", HOME=str(tmp_path), LEVADA_REGION="us-west-2", **scripts(tmp_path, {"a.sh": script}))
    assert [queue_names(client("sqs", node.endpoint, region=region)) for region in ("us-west-2", "eu-west-1")] == [["a"], ["b"]]


def redrive(target, account="000000000000"):
    return f'RedrivePolicy = {{ deadLetterTargetArn = "arn:aws:sqs:us-east-1:{account}:{target}", maxReceiveCount = 3 }}'


def declared(name, attributes=""):
    return f'[[queues]]\nname = "{name}"\nattributes = {{ {attributes} }}\n'


def test_invalid_declarations_are_reported(serve, tmp_path):
    (tmp_path / "stack.yaml").write_text("Resources: {A: {Type: AWS::EC2::Instance}}")
    for text, cause in [
        ('template = "absent.yaml"', "absent.yaml"),
        (f'template = "{tmp_path}/stack.yaml"', "AWS::EC2::Instance"),
        ('dev.init_dir = "absent"', "init scripts"),
        ('audit.stream = "a b"', "stream name"),
        ('data_dir = "~nobody/data"', "~USER"),
        ('tiering = { url = "s3://b", endpoint = "http://a:port", access_key = "a", secret_key = "b" }', "expected a URL"),
        ('auth = "enforce"\n' + declared("a", "SqsManagedSseEnabled = true"), "master key"),
        (declared("a", "VisibilityTimeout = 43201"), "VisibilityTimeout"),
        (declared("a", "ContentBasedDeduplication = true"), "ContentBasedDeduplication"),
        (declared("a.fifo"), "queue a.fifo is invalid"),
        (declared("a", 'Policy = "{}"'), "Policy"),
        (declared("a") + f'tags = {{ {"k" * 129} = "v" }}', "queue a is invalid"),
        (declared("a", redrive("b", "111122223333")), "not in the queue's account"),
        (declared("a", redrive("b.fifo")), "another type"),
        (declared("a", redrive("b")) + declared("b", 'RedriveAllowPolicy = { redrivePermission = "denyAll" }'), "RedriveAllowPolicy"),
        (declared("a", redrive("b")) + declared("b", redrive("a")), "cycle"),
        (declared("a") + declared("a", "DelaySeconds = 1"), "twice"),
        (declared("a", "VisibilityTimout = 5"), "VisibilityTimout"),
    ]:
        (tmp_path / "levada.toml").write_text(text)
        result = levada("doctor", "--config", tmp_path / "levada.toml", check=False)
        assert result.returncode == 1 and cause in result.stdout and "configuration is valid" not in result.stdout, result.stdout
    assert serve("--dev", "--config=levada.toml", until="VisibilityTimout").process.wait() != 0


def test_a_missing_dead_letter_queue_stops_only_a_node_that_needs_it(serve, tmp_path):
    config, options = tmp_path / "levada.toml", ["--config=levada.toml", "--data=data"]
    config.write_text(declared("a", redrive("b")))
    assert "is not declared" in levada("doctor", "--config", config, check=False).stdout
    assert serve(*options, until="Dead letter target does not exist", LEVADA_PARTITIONS="1").process.wait() == 1
    config.write_text(declared("a", redrive("b")) + declared("b"))
    node = serve(*options, until="INFO ready")
    client("sqs", node.endpoint).delete_queue(QueueUrl="b")
    node.kill()
    config.write_text(declared("a", redrive("b") + ", DelaySeconds = 1"))
    assert "differs from its configuration" in serve(*options, until="INFO ready").log()


def test_paths_can_start_with_a_tilde(serve, tmp_path):
    home = tmp_path / "home"
    home.mkdir()
    (home / "levada.toml").write_text('data_dir = "~/data"\npartitions = 1')
    node = serve("--config=~/levada.toml", until="INFO ready", HOME=str(home), LEVADA_AUDIT_FILE="~/audit.log")
    client("sqs", node.endpoint).create_queue(QueueName="audited")
    eventually((home / "audit.log").exists)
    node.kill()
    assert (home / "data/node.json").exists() and not (tmp_path / "~").exists()
    # Where an earlier release stored the data.
    (tmp_path / "~").mkdir()
    (home / "data").rename(tmp_path / "~/data")
    serve("--config=~/levada.toml", until="INFO ready", HOME=str(home))
    assert not (home / "data").exists()
    (home / "agent.toml").write_text('state_dir = "~/state"\n[[flows]]\nfiles = "~/*.log"\nqueue = "q"')
    variables = {"HOME": str(home), "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
    checked = levada("agent", "check", "--config=~/agent.toml", environment=variables).stdout
    assert f"{home}/state" in checked and f"{home}/*.log" in checked


def test_remote_code_is_refused_beside_a_docker_socket(serve, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    settings = REACHABLE | {"LEVADA_DEV_ALLOW_REMOTE_CODE": "true", "DOCKER_HOST": "unix://fake.sock"}
    with socket.socket(socket.AF_UNIX) as fake:
        fake.bind("fake.sock")
        assert serve("--dev", until="control the host through fake.sock", **settings).process.wait() != 0
        for safe in [{"LEVADA_AUTH": "enforce"}, {"LEVADA_HTTP_LISTEN": "127.0.0.1"}]:
            serve("--dev", **settings | safe)


def test_disposable_and_durable_data_are_never_mixed(serve):
    serve("--data=durable", until="INFO ready").kill()
    serve("--dev", "--data=disposable")
    peers = {"LEVADA_PEERS_LISTEN": "127.0.0.1:7100", "LEVADA_PEERS_MEMBERS": "127.0.0.1:7100"}
    for options, variables, error in [
        ("--dev --data=durable", {}, "did not create"),
        ("--dev --data=disposable", {}, "another node"),
        ("--data=disposable", {}, "belongs to"),
        ("--data=disposable/node", {}, "belongs to"),
        ("--dev", peers, "single node"),
        ("--run-functions", REACHABLE | {"LEVADA_DEV_ALLOW_REMOTE_CODE": "true"}, "require --dev"),
        ("--dev --run-functions", REACHABLE, "Refusing to run uploaded code"),
    ]:
        assert serve(*options.split(), until=error, **variables).process.wait() == 1


def test_the_directory_of_a_killed_node_is_deleted_by_the_next(serve, tmp_path):
    serve("--dev", LEVADA_RUN_FUNCTIONS="false").kill()
    running = {f"levada-dev-{serve('--dev').process.pid}" for _ in range(2)}
    assert {path.name for path in tmp_path.glob("levada-dev-*")} == running


def test_nothing_exists_without_the_flag(tmp_path):
    with small_cluster() as cluster:
        [endpoint] = cluster.endpoints
        sqs = client("sqs", endpoint)
        sqs.create_queue(QueueName="retained")
        assert "--dev" in levada("reset", endpoint=endpoint, check=False).stderr
        assert not requests.post(f"{endpoint}/_localstack/state/reset").ok
        assert queue_names(sqs) == ["retained"]
        with refused("InvalidParameterValueException", "NoSuchBucket"):
            deploy(client("lambda", endpoint), {}, Code={"S3Bucket": "hot-reload", "S3Key": str(tmp_path)})


def test_a_reachable_node_runs_code_only_on_request_and_never_for_web_pages(serve):
    node = serve("--dev", **REACHABLE)
    eventually(lambda: "LEVADA_DEV_ALLOW_REMOTE_CODE" in node.log())
    assert HOSTING not in node.log()
    if any(os.access(path, os.W_OK) for path in ("/var/run/docker.sock", "/run/docker.sock", "/run/podman/podman.sock")):
        pytest.skip("this user can control a container engine, so the node refuses remote code")
    node = serve("--dev", **REACHABLE, LEVADA_DEV_ALLOW_REMOTE_CODE="true", LEVADA_HTTP_CORS_ORIGINS="https://app.example")
    api = client("lambda", node.endpoint)
    name = deploy(api, returning("1"))
    for headers in [{"Origin": "https://app.example"}, {"Origin": "http://localhost:3000"}, {"Host": "rebound.example"}]:
        for path in ("_levada/reset", "2015-03-31/functions"):
            assert requests.post(f"{node.endpoint}/{path}", json={}, headers=headers).status_code == 403
    assert requests.get(f"{node.endpoint}/_levada/reset").ok
    assert invoke(api, name) == 1


def test_a_reset_requires_an_operator_under_enforce(serve):
    node = serve("--dev", LEVADA_AUTH="enforce", LEVADA_ROOT_ACCESS_KEY=ROOT_KEY[0], LEVADA_ROOT_SECRET_KEY=ROOT_KEY[1])
    assert requests.post(f"{node.endpoint}/_levada/reset").status_code == 403
    levada("reset", endpoint=node.endpoint, environment={"AWS_ACCESS_KEY_ID": ROOT_KEY[0], "AWS_SECRET_ACCESS_KEY": ROOT_KEY[1]})
    node.says("Ready.", times=2)


def test_an_elasticmq_url_identifies_the_callers_queue(endpoint, sqs, queue):
    url = f"{endpoint}/queue/{queue.rsplit('/')[-1]}"
    sqs.send_message(QueueUrl=url, MessageBody="x")
    assert receive_one(sqs, queue)["Body"] == "x"
    with refused("AWS.SimpleQueueService.NonExistentQueue"):
        client("sqs", endpoint, "111122223333").send_message(QueueUrl=url, MessageBody="x")
