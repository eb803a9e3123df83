"""Renders the chart with non-default values."""

import os
import re
import shutil
import subprocess

import kubernetes_validate
import pytest
import yaml
from support.nodes import ROOT
from support.s3_server import BUCKET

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


def test_production_values_hold_upgrades_and_require_zones():
    def settings(values):
        resource = render(values)["StatefulSet"]
        kubernetes_validate.validate(resource, "1.27.0", strict=True)
        pod = resource["spec"]["template"]["spec"]
        assert pod["terminationGracePeriodSeconds"] <= 600
        [spread] = pod["topologySpreadConstraints"]
        variables = {v["name"]: v.get("value") for v in container(resource)["env"]}
        return spread["whenUnsatisfiable"], spread.get("minDomains"), variables.get("LEVADA_UPGRADE_HOLD")

    assert settings({}) == ("ScheduleAnyway", None, None)
    assert settings(yaml.safe_load((CHART / "values-production.yaml").read_text())) == ("DoNotSchedule", 3, "true")


@pytest.mark.parametrize("replicas", range(6))
def test_every_replica_count_renders_without_access_to_the_cluster(replicas):
    assert render({"replicas": replicas})["StatefulSet"]["spec"]["replicas"] == replicas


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
        ({"tls": {"clients": {"required": True}}}, "tls.clients.secret"),
        ({"functionHosts": {"a": {"image": "i"}}}, "secret"),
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
    del values["tls"], values["functionHosts"], values["zoneLabel"], values["repair"], values["tiering"], values["backup"]["continuous"]
    del values["upgrade"], values["zoneSpread"]
    (chart / "values.yaml").write_text(yaml.safe_dump(values))
    reused, default = render({}, chart), render({})
    assert reused == default


@pytest.mark.parametrize("values", [{}, {"allowPlaintextSecrets": True}])
def test_backups_may_contain_plaintext_secrets_only_on_request(values):
    resources = render({"backup": {"enabled": True, "volumeClaim": "backups", "continuous": CONTINUOUS} | values})
    for workload in (resources["Deployment"], resources["CronJob"]["spec"]["jobTemplate"]):
        assert ("--allow-plaintext-secrets" in workload["spec"]["template"]["spec"]["containers"][0]["args"]) == bool(values)


def test_backup_pod_can_reach_only_the_client_port():
    resources = render({"backup": {"continuous": CONTINUOUS}, "networkPolicy": {"clients": [], "monitoring": []}})
    labels = resources["Deployment"]["spec"]["template"]["metadata"]["labels"].items()
    rules = resources["NetworkPolicy"]["spec"]["ingress"]
    allowed = [rule["ports"] for rule in rules if rule["from"][0]["podSelector"]["matchLabels"].items() <= labels]
    assert allowed == [[{"port": "http"}]]
    assert not resources["Service"]["spec"]["selector"].items() <= labels
    assert "CronJob" not in resources


def test_required_client_tls_closes_plain_http_to_clients():
    values = yaml.safe_load("".join(EXAMPLES))
    _nodes, *clients, monitoring = render(values)["NetworkPolicy"]["spec"]["ingress"]
    assert [rule["ports"] for rule in clients] == [[{"port": "https"}]] * 3
    assert monitoring["ports"] == [{"port": "http"}]


@pytest.mark.parametrize(
    ("values", "allows_plaintext"),
    [
        ({}, None),
        ({"tls": {"peers": {"secret": "supplied"}}}, "true"),
        ({"tls": {"peers": {"mode": "required"}}}, "false"),
        ({"tls": {"peers": {"mode": "disabled"}}}, None),
        ({"config": '[peers.tls]\nca = "/data/ca.pem"'}, None),
    ],
)
def test_peer_tls_without_access_to_the_cluster(values, allows_plaintext):
    variables = {v["name"]: v.get("value") for v in container(render(values)["StatefulSet"])["env"]}
    assert variables.get("LEVADA_PEERS_TLS_ALLOW_PLAIN") == allows_plaintext
    assert "LEVADA_PEERS_SECRET" in variables


def test_rendering_without_access_to_the_cluster_generates_no_key():
    assert "Secret" not in render({})
