"""The Kubernetes procedure of docs/operations/lost-majority.md, with the Job's own arguments."""

import shutil
from contextlib import closing

import yaml
from support.nodes import ROOT
from support.operate import levada
from support.pods.api_server import ApiServer
from support.pods.isolated import HERE
from support.pods.stateful_set import StatefulSet
from support.sqs import Client

CONFIGS = ROOT / "cluster-configs/kubernetes"
SECRETS = {"levada-auth": {"LEVADA_AUTH": "open", "LEVADA_ENCRYPTION_KEY": "5a" * 32}}


def run_job(pods):
    *claims, job = yaml.safe_load_all((CONFIGS / "recover.yaml").read_text())
    spec = job["spec"]["template"]["spec"]
    [container] = spec["containers"]
    assert spec["securityContext"] == pods.spec["securityContext"]
    assert container["image"] == pods.spec["containers"][0]["image"]
    volumes = {volume["name"]: volume["persistentVolumeClaim"]["claimName"] for volume in spec["volumes"]}
    assert set(volumes.values()) == {claim["metadata"]["name"] for claim in claims}
    mounts = {mount["mountPath"]: pods.directory / volumes[mount["name"]] for mount in container["volumeMounts"]}

    def on_host(word):
        mount, _, name = word.rpartition("/")
        return mounts[mount] / name if mount else word

    levada(*map(on_host, container["args"]), environment=SECRETS[container["envFrom"][0]["secretRef"]["name"]])


def test_a_stateful_set_is_rebuilt_from_one_volume(world, tmp_path):
    manifest = CONFIGS / "manifests/statefulset.yaml"
    with closing(ApiServer(HERE)) as api, closing(StatefulSet(world, api, manifest, tmp_path, secrets=SECRETS)) as pods:
        pods.scale(3)
        pods.wait_whole()
        pods.pods.pop(2).delete()
        with closing(Client(pods.endpoint(1))) as client:
            url = client.call("CreateQueue", QueueName="orders")["QueueUrl"]
            client.call("SendMessage", QueueUrl=url, MessageBody="hello")
        pods.pods.pop(0).delete(force=True)

        pods.scale(0)
        (tmp_path / "data-levada-1").rename(tmp_path / "levada-survivor")
        for lost in (0, 2):
            shutil.rmtree(tmp_path / f"data-levada-{lost}")
        run_job(pods)
        pods.scale(3)
        pods.wait_whole()
        with closing(Client(pods.endpoint(2))) as client:
            assert client.call("ReceiveMessage", QueueUrl=url, WaitTimeSeconds=5)["Messages"][0]["Body"] == "hello"
