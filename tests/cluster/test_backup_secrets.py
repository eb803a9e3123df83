"""A backup contains secrets only if it is encrypted, or if the operator allows it."""

import json
import urllib.error
import urllib.request

import pytest
from support import firehose
from support.backups import ALLOW_PLAINTEXT, PLAINTEXT, Dataset, continuous, restored, small_cluster
from support.boto import client
from support.functions import wanted
from support.guarded import KEYS, guarded_cluster
from support.keys import ROOT
from support.operate import levada, refused

SECRET = "a-secret-that-no-backup-shows"
KEY = "7c" * 32
MODES = pytest.mark.parametrize("mode", [[], ["--incremental"]], ids=["full", "incremental"])


def contents(directory):
    return b"".join(path.read_bytes() for path in directory.rglob("*") if path.is_file())


def create_resources(node, url, secret):
    """Creates each resource that can have a secret, with one or without."""

    def api(service):
        return client(service, node.endpoint)

    name = "secret" if secret else "plain"
    api("lambda").create_function(**wanted(name), Environment={"Variables": {"TOKEN": secret} if secret else {}})
    api("sns").subscribe(TopicArn=api("sns").create_topic(Name=name)["TopicArn"], Protocol="http", Endpoint=url)
    api("firehose").create_delivery_stream(
        DeliveryStreamName=name,
        HttpEndpointDestinationConfiguration={
            "EndpointConfiguration": {"Url": "https://127.0.0.1:1/"} | ({"AccessKey": secret} if secret else {}),
            "S3Configuration": {"RoleARN": firehose.ROLE, "BucketARN": "arn:aws:s3:::errors"},
        },
    )
    template = {"Parameters": {"Value": {"Type": "String", "NoEcho": bool(secret)}}, "Resources": {"Queue": {"Type": "AWS::SQS::Queue"}}}
    parameters = [{"ParameterKey": "Value", "ParameterValue": secret or "plain"}]
    api("cloudformation").create_stack(StackName=name, TemplateBody=json.dumps(template), Parameters=parameters)
    groups = [{"PropertyGroupId": "database", "PropertyMap": {"password": secret}}]
    api("kinesisanalyticsv2").create_application(
        ApplicationName=name,
        RuntimeEnvironment="FLINK-1_20",
        ServiceExecutionRole=firehose.ROLE,
        **({"ApplicationConfiguration": {"EnvironmentProperties": {"PropertyGroups": groups}}} if secret else {}),
    )
    api("iam").create_user(UserName=name)
    if secret:
        api("iam").create_access_key(UserName=name)
        api("kms").create_key()
        api("sns").create_platform_application(Name=name, Platform="ADM", Attributes={"PlatformPrincipal": "id", "PlatformCredential": secret})
        key = {"ApiKeyAuthParameters": {"ApiKeyName": "key", "ApiKeyValue": secret}}
        api("events").create_connection(Name=name, AuthorizationType="API_KEY", AuthParameters=key)


def test_an_open_node_needs_no_flag_until_it_stores_a_secret(tmp_path):
    with small_cluster() as cluster:
        [node] = cluster.nodes
        client("s3", node.endpoint).create_bucket(Bucket="errors")
        own = node.endpoint.removeprefix("http://")
        create_resources(node, f"http://{own}/health/live", None)
        levada("backup", tmp_path / "full", endpoint=node.endpoint)
        with continuous(node, tmp_path / "set", tmp_path / "log") as program:
            program.says("is complete")
            create_resources(node, f"http://user:{SECRET}@{own}/health/live", SECRET)
            program.says("would contain secrets in plaintext", times=2)
        for mode in ([], ["--incremental"], ["--continuous"]):
            error = refused("backup", tmp_path / "refused", *mode, endpoint=node.endpoint)
            for kind in ("access keys", "KMS", "connections", "Firehose", "functions", "Flink", "subscriptions", "platform applications", "NoEcho"):
                assert kind in error
            assert "--key-file" in error and ALLOW_PLAINTEXT in error
        assert not contents(tmp_path / "refused") and SECRET.encode() not in contents(tmp_path / "set")
        levada("backup", tmp_path / "refused", ALLOW_PLAINTEXT, endpoint=node.endpoint)
        assert SECRET.encode() in contents(tmp_path / "refused")


def test_the_node_rejects_a_command_that_does_not_know_of_secrets():
    with small_cluster() as cluster:
        client("kms", cluster.endpoints[0]).create_key()
        request = urllib.request.Request(f"{cluster.endpoints[0]}/_levada/backup/start", b"{}", {"content-type": "application/json"})
        with pytest.raises(urllib.error.HTTPError, match="412") as raised:
            urllib.request.urlopen(request, timeout=60)
        raised.value.close()


def test_a_node_that_authenticates_needs_a_key(tmp_path):
    with guarded_cluster() as cluster:
        [node] = cluster.nodes
        assert "session tokens" in refused("backup", tmp_path / "backup", endpoint=node.endpoint, environment=KEYS)
        levada("backup", tmp_path / "backup", endpoint=node.endpoint, environment=KEYS | {"LEVADA_BACKUP_KEY": KEY})
        assert ROOT[1].encode() not in contents(tmp_path / "backup")


@MODES
@pytest.mark.parametrize("master_key", [{}, {"LEVADA_ENCRYPTION_KEY": "5a" * 32}], ids=["no-master-key", "master-key"])
def test_the_operators_key_encrypts_a_backup_and_restores_it(tmp_path, mode, master_key):
    key, other, location = tmp_path / "key", tmp_path / "other", tmp_path / "backup"
    key.write_text(KEY + "\r\n")
    other.write_text("8d" * 32)
    with small_cluster(1, master_key) as cluster:
        [node] = cluster.nodes
        client("kms", node.endpoint).create_key()
        data = Dataset(node, "stream").add(node, 200)
        assert "failed to read the backup key" in refused("backup", location, *mode, "--key-file", tmp_path / "none", endpoint=node.endpoint)
        assert "valid backup key" in refused("backup", location, *mode, endpoint=node.endpoint, environment={"LEVADA_BACKUP_KEY": "password"})
        first = json.loads(levada("backup", location, *mode, "--json", "--key-file", key, endpoint=node.endpoint).stdout)
        if mode:
            data.add(node, 1)
            second = levada("backup", location, *mode, "--json", endpoint=node.endpoint, environment={"LEVADA_BACKUP_KEY": KEY})
            assert json.loads(second.stdout)["uploaded_bytes"] < first["bytes"] / 2
    assert b"kms/key" not in contents(location) and PLAINTEXT.encode() not in contents(location)
    for flags in ([], ["--key-file", other]):
        assert "--key-file" in refused("restore", location, "--data", tmp_path / "data", *flags, environment=master_key)
    with restored(location, "--key-file", key, environment=master_key) as copy:
        data.check(copy)
