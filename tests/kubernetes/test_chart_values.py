"""Renders the chart with repair, tiering and continuous backup values, and runs the result in emulated pods."""

import os
import re
import shutil
import subprocess
import urllib.request
from contextlib import ExitStack

import boto3
import kubernetes_validate
import pytest
import yaml
from support.nodes import ROOT
from support.operate import levada
from support.pods.api_server import ApiServer
from support.pods.isolated import HERE
from support.pods.stateful_set import StatefulSet, eventually
from support.s3_server import BUCKET, KEY, REGION, SECRET, S3Server

CHART = ROOT / "cluster-configs/kubernetes/chart"
HELM = os.environ.get("HELM") or "helm"
TIERING = {"url": f"s3://{BUCKET}/tiered", "endpoint": "https://s3.example.com"}
CONTINUOUS = {"enabled": True, "place": f"s3://{BUCKET}/continuous"}
EXAMPLES = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/operations/kubernetes.md").read_text(), re.DOTALL)


def template(values, chart=CHART):
    command = [HELM, "template", "levada", chart, "--namespace=levada", "--kube-version=1.27.0", "--values=-"]
    return subprocess.run(command, input=yaml.safe_dump(values), capture_output=True, text=True, timeout=120)


def render(values, chart=CHART):
    """Returns the rendered resources by kind."""
    result = template(values, chart)
    assert result.returncode == 0, result.stderr
    return {resource["kind"]: resource for resource in yaml.safe_load_all(result.stdout) if resource}


def container(resource):
    return resource["spec"]["template"]["spec"]["containers"][0]


def storage_variables(values):
    variables = container(render(values)["StatefulSet"])["env"]
    return {v["name"]: v.get("value", v.get("valueFrom")) for v in variables if re.search("REPAIR|TIERING", v["name"])}


def test_documented_values_render_valid_resources():
    resources = render(yaml.safe_load("".join(EXAMPLES)))
    assert {"CronJob", "Deployment", "ServiceMonitor"} <= resources.keys()
    for kind in ("StatefulSet", "CronJob", "Deployment", "NetworkPolicy"):
        kubernetes_validate.validate(resources[kind], "1.27.0", strict=True)


def test_defaults_do_not_override_the_configuration_file():
    assert storage_variables({}) == {}


def test_zone_is_read_from_a_pod_label():
    def zone_sources(values):
        return [v["valueFrom"] for v in container(render(values)["StatefulSet"])["env"] if v["name"] == "LEVADA_PEERS_ZONE"]

    assert zone_sources({}) == []
    assert zone_sources({"zoneLabel": "example.com/rack"}) == [{"fieldRef": {"fieldPath": "metadata.labels['example.com/rack']"}}]


def test_settings_preserve_zero_and_large_numbers():
    tiering = TIERING | {"region": "r", "secret": "keys", "localSeconds": 2_592_000, "localSize": 10**10, "cacheSize": "32Mi"}
    assert storage_variables({"repair": {"afterSeconds": 0, "mibPerSecond": 8}, "tiering": tiering}) == {
        "LEVADA_PEERS_REPAIR_AFTER_SECS": "0",
        "LEVADA_PEERS_REPAIR_MIB_PER_SEC": "8",
        "LEVADA_TIERING_URL": TIERING["url"],
        "LEVADA_TIERING_ENDPOINT": TIERING["endpoint"],
        "LEVADA_TIERING_REGION": "r",
        "LEVADA_TIERING_LOCAL_SECS": "2592000",
        "LEVADA_TIERING_LOCAL_BYTES": "10000000000",
        "LEVADA_TIERING_CACHE_BYTES": "32Mi",
        "LEVADA_TIERING_ACCESS_KEY": {"secretKeyRef": {"name": "keys", "key": "LEVADA_TIERING_ACCESS_KEY"}},
        "LEVADA_TIERING_SECRET_KEY": {"secretKeyRef": {"name": "keys", "key": "LEVADA_TIERING_SECRET_KEY"}},
    }


@pytest.mark.parametrize(
    ("values", "cause"),
    [
        ({"repair": {"mibPerSecond": 0}}, "mibPerSecond"),
        ({"zoneLabel": "zone=a"}, "zoneLabel"),
        ({"tiering": {"localSize": 0}}, "tiering.url"),
        ({"tiering": {"url": "s3://streams"}}, "tiering.endpoint"),
        ({"tiering": TIERING | {"localSize": "1.5Gi"}}, "localSize"),
        ({"backup": {"continuous": {"enabled": True}}}, "backup.continuous.place is empty"),
        ({"backup": {"enabled": True, "place": f"s3://{BUCKET}/", "continuous": CONTINUOUS}}, "overlaps backup.place"),
        ({"tiering": TIERING, "backup": {"continuous": CONTINUOUS | {"place": f"s3://{BUCKET}"}}}, "overlaps tiering.url"),
    ],
)
def test_invalid_values_are_rejected(values, cause):
    result = template(values)
    assert result.returncode != 0 and cause in result.stderr, result.stderr


def test_values_reused_from_an_older_release_still_render(tmp_path):
    chart = shutil.copytree(CHART, tmp_path / "chart")
    values = yaml.safe_load((chart / "values.yaml").read_text())
    del values["zoneLabel"], values["repair"], values["tiering"], values["backup"]["continuous"]
    (chart / "values.yaml").write_text(yaml.safe_dump(values))
    assert render({}, chart) == render({})


def test_backup_pod_can_reach_only_the_client_port():
    resources = render({"backup": {"continuous": CONTINUOUS}, "networkPolicy": {"clients": [], "monitoring": []}})
    labels = resources["Deployment"]["spec"]["template"]["metadata"]["labels"].items()
    rules = resources["NetworkPolicy"]["spec"]["ingress"]
    allowed = [rule["ports"] for rule in rules if rule["from"][0]["podSelector"]["matchLabels"].items() <= labels]
    assert allowed == [[{"port": "http"}]]
    assert not resources["Service"]["spec"]["selector"].items() <= labels
    assert "CronJob" not in resources


def test_pods_tier_data_and_back_it_up(world, tmp_path):
    with S3Server(HERE) as store, ExitStack() as cleanup:
        resources = render({
            "replicas": 1,
            "founders": 1,
            "repair": {"afterSeconds": 900, "mibPerSecond": 8},
            "tiering": TIERING | {"endpoint": store.endpoint, "region": REGION, "localSize": 0, "cacheSize": "32Mi"},
            "backup": {"continuous": CONTINUOUS | {"intervalSeconds": 1}},
        })
        key, secret, token = "TESTROOTACCESSKEY001", "s" * 40, "m" * 32
        secrets = {
            "levada-auth": {"LEVADA_ROOT_ACCESS_KEY": key, "LEVADA_ROOT_SECRET_KEY": secret, "LEVADA_ADMIN_METRICS_TOKEN": token},
            "levada-tiering": {"LEVADA_TIERING_ACCESS_KEY": KEY, "LEVADA_TIERING_SECRET_KEY": SECRET},
            "levada-backup": store.environment | {"LEVADA_ADMIN_BACKUP_TOKEN": "b" * 32},
        }
        manifest = tmp_path / "statefulset.yaml"
        manifest.write_text(yaml.safe_dump(resources["StatefulSet"]))
        api = ApiServer(HERE)
        cleanup.callback(api.close)
        pods = StatefulSet(world, api, manifest, tmp_path, secrets=secrets)
        cleanup.callback(pods.close)
        pods.scale(1)
        pod = pods.pods[0]
        eventually(pod.ready, why=pod.log_tail)
        assert re.search(r'"repair_after_secs": ?900\b', pod.exec("cluster", "status", "--json").stdout)

        def metrics():
            request = urllib.request.Request(f"{pods.endpoint(0)}/metrics", headers={"Authorization": f"Bearer {token}"})
            with urllib.request.urlopen(request, timeout=30) as response:
                return response.read().decode()

        kinesis = boto3.client("kinesis", REGION, endpoint_url=pods.endpoint(0), aws_access_key_id=key, aws_secret_access_key=secret)
        kinesis.create_stream(StreamName="events", ShardCount=1)
        kinesis.get_waiter("stream_exists").wait(StreamName="events", WaiterConfig={"Delay": 1, "MaxAttempts": 120})
        for _ in range(20):
            kinesis.put_record(StreamName="events", PartitionKey="key", Data=os.urandom(256 * 1024))
        eventually(lambda: re.search(r"^levada_tiering_objects [1-9]", metrics(), re.MULTILINE), why=pod.log_tail)
        assert store.objects("tiered/")

        world.name("levada.levada.svc.cluster.local", pod.address)
        network = world.network()
        cleanup.callback(network.remove)
        spec = container(resources["Deployment"])
        environment = {"PATH": os.environ["PATH"]} | secrets[spec["envFrom"][0]["secretRef"]["name"]]
        backup = cleanup.enter_context(subprocess.Popen(network.enter(str(pods.binary), *spec["args"]), env=environment))
        cleanup.callback(backup.kill)
        eventually(lambda: backup.poll() is not None or 'levada_backup_age_seconds{kind="continuous"}' in metrics())
        backup.terminate()
        assert backup.wait(120) == 0
        assert re.search(r"^levada_backup_interval_seconds 1$", metrics(), re.MULTILINE)
        assert sum(store.objects("continuous/").values()) >= 20 * 256 * 1024
        restored = levada("restore", CONTINUOUS["place"], "--data", tmp_path / "restored", environment=store.environment)
        assert "restored as" in restored.stdout
