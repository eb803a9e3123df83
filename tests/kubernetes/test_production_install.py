"""An install that follows the production checklist: supplied certificates, encryption, backups and function hosts."""

import http.client
import json
import os
import socket
import ssl
from contextlib import closing

import boto3
import pytest
from support import hosted
from support.aws import receive_one, refused
from support.guarded import may, policy
from support.keys import new_user
from support.kubernetes import images
from support.kubernetes.commands import apply, get, issue_certificate, kubectl, resource
from support.kubernetes.machine import ADDRESS
from support.kubernetes.release import Release, documented, documented_values
from support.nodes import binary
from support.operate import levada
from support.s3_server import BUCKET, KEY, REGION, SECRET, S3Server

HOST = "levada.levada.svc.cluster.local"
ISSUER = "kubernetes.default.svc.cluster.local"
MASTER_KEY = {"LEVADA_ENCRYPTION_KEY": "5a" * 32}
BACKUP_TOKEN = "b" * 32


def secret(name, data):
    return resource("Secret", name, stringData=data)


@pytest.fixture(scope="module")
def store(machine):
    with S3Server(ADDRESS) as store:
        yield store


@pytest.fixture(scope="module")
def release(machine, store, tmp_path_factory):
    machine.load_image(images.functions(binary(), tmp_path_factory.mktemp("image")))
    with Release(machine, tmp_path_factory.mktemp("release")) as release:
        kubectl("patch", "secret/levada-auth", "--patch", json.dumps({"stringData": MASTER_KEY}))
        apply(
            secret("levada-peer-certificate", issue_certificate(release.directory / "peers", "DNS:levada-peers")),
            secret("levada-client-certificate", issue_certificate(release.directory / "clients", f"DNS:{HOST}")),
            secret("levada-backup", store.environment | {"LEVADA_ADMIN_BACKUP_TOKEN": BACKUP_TOKEN}),
            secret("levada-tiering", {"LEVADA_TIERING_ACCESS_KEY": KEY, "LEVADA_TIERING_SECRET_KEY": SECRET}),
        )
        tiering = {"url": f"s3://{BUCKET}/tiered", "endpoint": store.endpoint, "region": REGION, "localSize": 0}
        release.install(documented_values("tls") | {"tiering": tiering, "partitions": 6})
        release.client("sqs").create_queue(QueueName="orders")
        yield release


def certificate_names(release):
    context = ssl.create_default_context(cafile=release.directory / "clients/ca.crt")
    with context.wrap_socket(socket.create_connection((release.service_address(), 4443), 30), server_hostname=HOST) as connection:
        return [name for _, name in connection.getpeercert()["subjectAltName"]]


def run_backup_job(name):
    kubectl("create", "job", "--from=cronjob/levada-backup", name)
    kubectl("wait", "--for=condition=complete", "--timeout=5m", f"job/{name}")
    logs = kubectl("logs", f"--selector=job-name={name}", "--tail=-1").stdout
    # Shows the errors of failed attempts if the test fails.
    print(logs)
    assert "is complete" in logs and BACKUP_TOKEN not in logs


def assert_restores(source, store, directory):
    assert "1 queues" in levada("restore", source, "--data", directory, environment=store.environment | MASTER_KEY).stdout


def test_the_service_offers_only_https(release):
    assert [port["name"] for port in get("service/levada")["spec"]["ports"]] == ["https"]
    assert certificate_names(release) == [HOST]
    assert not release.accepts_plaintext_peers()


@pytest.mark.slow
def test_a_renewed_certificate_is_served_without_a_restart(release):
    apply(secret("levada-client-certificate", issue_certificate(release.directory / "clients", f"DNS:{HOST}", "DNS:renewed")))
    release.wait(lambda: "renewed" in certificate_names(release))


@pytest.mark.slow
def test_a_new_ca_in_the_supplied_secret_does_not_disconnect_the_pods(release):
    def reloaded_pods():
        return [pod for pod in release.pods() if "the CA for nodes has changed" in kubectl("logs", pod, "--container=levada").stdout]

    apply(secret("levada-peer-certificate", issue_certificate(release.directory / "new-ca", "DNS:levada-peers")))
    release.wait(reloaded_pods)
    # The new pod has only the new CA, while another may still have only the old one.
    kubectl("delete", "pod/levada-2")
    release.wait_healthy()
    release.wait(lambda: {"levada-0", "levada-1"} <= set(reloaded_pods()))
    release.wait(lambda: release.levada("doctor", check=False).returncode == 0)


def test_a_function_runs_in_its_own_pod(release):
    iam, functions = release.client("iam"), release.client("lambda")
    user, key = new_user(iam)
    iam.put_user_policy(UserName=user, PolicyName="host", PolicyDocument=policy(may("lambda:HostFunctions", "lambda:ServeFunction")))
    trust = policy({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "lambda.amazonaws.com"}})
    role = iam.create_role(RoleName="function", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    apply(secret("team-a-functions", {"AWS_ACCESS_KEY_ID": key[0], "AWS_SECRET_ACCESS_KEY": key[1]}))
    release.upgrade(documented_values("functionHosts"))
    code = """exports.handler = async () => [
        require("os").hostname(),
        ["/data", "/tls/tls.key", "/var/run/secrets"].filter(require("fs").existsSync),
        (await fetch(process.env.AWS_ENDPOINT_URL + "/health/live")).status,
    ]"""
    name = hosted.deploy(functions, {"app.js": code}, Runtime="nodejs22.x", Role=role)
    release.wait(lambda: "hosting the functions" in kubectl("logs", "deployment/levada-functions-team-a", check=False).stdout)
    pod, exposed, status = hosted.invoke(functions, name)
    assert pod.startswith("levada-functions-team-a-") and (exposed, status) == ([], 200)


def test_a_projected_service_account_token_assumes_a_role(release, monkeypatch, tmp_path):
    release.shell(documented("iam issuer"))
    iam = release.client("iam")
    trust = policy({
        "Effect": "Allow",
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": {"Federated": f"arn:aws:iam::000000000000:oidc-provider/{ISSUER}"},
        "Condition": {"StringEquals": {f"{ISSUER}:sub": "system:serviceaccount:levada:orders"}},
    })
    role = iam.create_role(RoleName="orders", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.put_role_policy(RoleName="orders", PolicyName="list", PolicyDocument=policy(may("sqs:ListQueues")))
    apply(resource("ServiceAccount", "orders"), resource("Pod", "orders", spec={
        "serviceAccountName": "orders",
        "restartPolicy": "Never",
        "containers": [{
            "name": "app",
            "image": images.FUNCTIONS,
            "command": ["node", "--print", "fs.readFileSync('/aws/token', 'utf8')"],
            "volumeMounts": [{"name": "aws", "mountPath": "/aws"}],
        }],
        "volumes": [{"name": "aws", "projected": {"sources": [{"serviceAccountToken": {"audience": "sts.amazonaws.com", "path": "token"}}]}}],
    }))
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_ROLE_ARN", role)
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.setenv("AWS_ENDPOINT_URL", iam.meta.endpoint_url)

    def list_queues(token):
        (tmp_path / "token").write_text(token.strip())
        return boto3.Session(region_name=REGION).client("sqs", endpoint_url=iam.meta.endpoint_url).list_queues()

    assert list_queues(release.wait(lambda: kubectl("logs", "orders", check=False).stdout))["QueueUrls"]
    with refused("AccessDenied", status=403):
        list_queues(kubectl("create", "token", "default", "--audience=sts.amazonaws.com").stdout)


def test_tiered_data_is_backed_up_to_a_bucket_by_both_backups(release, store, tmp_path):
    kinesis = release.client("kinesis")
    kinesis.create_stream(StreamName="events", ShardCount=1)
    kinesis.get_waiter("stream_exists").wait(StreamName="events", WaiterConfig={"Delay": 1, "MaxAttempts": 120})
    for _ in range(20):
        kinesis.put_record(StreamName="events", PartitionKey="key", Data=os.urandom(256 * 1024))
    release.wait(lambda: json.loads(release.levada("tiering", "status", "--json").stdout)["objects"])
    assert store.objects("tiered/")

    release.upgrade(json.loads(json.dumps(documented_values("backup")).replace("//backups/", f"//{BUCKET}/")))
    run_backup_job("first")
    release.wait(lambda: "continuous backup" in release.levada("doctor", check=False).stdout)
    [nightly] = [key.partition("/manifests/")[0] for key in store.objects("nightly/") if "/manifests/" in key][-1:]
    for prefix in (nightly, "continuous"):
        assert sum(store.objects(prefix).values()) >= 20 * 256 * 1024
        assert_restores(f"s3://{BUCKET}/{prefix}", store, tmp_path / prefix.replace("/", "-"))


def test_backups_on_a_volume_are_pruned_to_the_last_seven(release, machine, store, tmp_path):
    volume = machine.add_volume("backups")
    for day in range(1, 9):
        (volume / f"2026010{day}T031700Z").mkdir()
        # The last one is incomplete, and does not count.
        if day < 8:
            (volume / f"2026010{day}T031700Z/manifest.json").write_text("{}")
    apply(resource("PersistentVolumeClaim", "backups", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}))
    release.upgrade({"backup": {"enabled": True, "place": "", "volumeClaim": "backups", "continuous": {"enabled": False}}})
    run_backup_job("to-volume")
    backups = sorted(volume.iterdir())
    assert (len(backups), backups[0].name) == (8, "20260102T031700Z")
    assert_restores(backups[-1], store, tmp_path / "restored")


def test_the_backup_token_authorizes_only_backups(release):
    def status(operation, token):
        with closing(http.client.HTTPConnection(release.pod_address(), 4566, timeout=30)) as connection:
            connection.request("POST", f"/_levada/{operation}", "{}", {"content-type": "application/json", "x-levada-backup-token": token})
            return connection.getresponse().status

    assert [status("backup/start", token) for token in (BACKUP_TOKEN, "", "x" * 32)] == [200, 403, 403]
    assert {status(operation, BACKUP_TOKEN) for operation in ("cluster/rebalance", "queues/list", "report")} == {403}


def test_the_lost_majority_runbook_recovers_from_one_volume(release):
    before, sqs = release.status()["cluster"], release.client("sqs")
    url = sqs.get_queue_url(QueueName="orders")["QueueUrl"]
    sqs.send_message(QueueUrl=url, MessageBody="hello")
    release.shell(documented("kubectl patch pv", "lost-majority.md"))
    release.shell(documented("delete job levada-recover", "lost-majority.md"))
    release.wait_healthy()
    status = release.status()
    assert status["cluster"] != before and status["auth"] == "enforce"
    assert receive_one(release.client("sqs"), url, wait_s=20)["Body"] == "hello"
