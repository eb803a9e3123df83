"""The storage of deployment packages: upgrades, backups and the deletion of unused packages."""

import itertools
import json
import threading
import time
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from chaos import shim
from support.backups import RETRIES, restored, small_cluster
from support.boto import client
from support.buckets import send
from support.hosted import FunctionHost, deploy, invoke, returning, zipped
from support.operate import levada
from support.programs import eventually


def test_packages_of_an_earlier_release_run_after_an_upgrade(released_node, tmp_path):
    def code(number):
        return returning(f"{number} + shared.value", "shared")

    api = client("lambda", released_node.endpoint)
    layer = api.publish_layer_version(LayerName="shared", Content={"ZipFile": zipped({"python/shared.py": "value = 10"})})
    name = deploy(api, code(1), Layers=[layer["LayerVersionArn"]], Publish=True)
    api = client("lambda", released_node.upgrade().endpoint)
    api.update_function_code(FunctionName=name, ZipFile=zipped(code(2)))
    with FunctionHost(tmp_path, [released_node.endpoint]):
        assert [invoke(api, f"{name}:1"), invoke(api, name)] == [11, 12]


def download(api, name):
    return send("GET", api.get_function(FunctionName=name)["Code"]["Location"]).data


@contextmanager
def proxy(node, on_request):
    """An endpoint that passes each JSON body to `on_request`, and then forwards the request to the node."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            on_request(json.loads(body))
            response = send("POST", node.endpoint + self.path, body=body, headers=dict(self.headers))
            self.send_response_only(response.status)
            self.end_headers()
            self.wfile.write(response.data)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.mark.parametrize("flags", [[], ["--incremental"]], ids=["full", "incremental"])
def test_a_function_that_is_updated_during_a_backup_is_restored_with_its_earlier_code(flags, tmp_path):
    code, updates = zipped(returning(2)), []

    def update_before_the_catalog_is_copied(request):
        if request.get("partition") == 0 and not updates:
            updates.append(api.update_function_code(FunctionName=name, ZipFile=code))

    with small_cluster() as cluster, proxy(cluster.nodes[0], update_before_the_catalog_is_copied) as endpoint:
        api = client("lambda", cluster.endpoints[0])
        name = deploy(api, returning(1))
        earlier = download(api, name)
        levada("backup", tmp_path / "backup", *flags, endpoint=endpoint)
    with restored(tmp_path / "backup") as node:
        assert updates and download(client("lambda", node.endpoint), name) == earlier


@pytest.mark.slow
def test_old_packages_are_migrated_and_only_unused_ones_are_deleted(released_node, tmp_path):
    node, hours = released_node, itertools.count(1)
    api = client("lambda", node.endpoint, retries=dict(RETRIES))
    clock = shim.Shim(shim.build(tmp_path, shim.SOURCE.with_name("monotonic.c")), tmp_path / "clock")

    def skip_hours_until(condition):
        def step():
            clock.set(clock_offset_s=3600 * next(hours))
            time.sleep(1)
            return condition()

        eventually(step, 120)

    def update(function, value):
        return api.update_function_code(FunctionName=function, ZipFile=zipped(returning(value)))["CodeSha256"]

    def package_status(function, sha256):
        url = f"{node.endpoint}/_function-host/functions/{function}/package"
        return send("POST", url, json={"version": "$LATEST", "sha256": sha256}).status

    layer = api.publish_layer_version(LayerName="shared", Content={"ZipFile": zipped({"python/shared.py": "value = 1"})})
    published = deploy(api, returning("shared.value", "shared"), Publish=True, Layers=[layer["LayerVersionArn"]])
    replaced, untouched = deploy(api, returning(2)), deploy(api, returning(3))
    old = api.get_function_configuration(FunctionName=replaced)["CodeSha256"]
    node.environment |= clock.environment()
    node.upgrade()

    layered = deploy(api, returning("shared.value + 3", "shared"), Layers=[layer["LayerVersionArn"]])
    update(published, 5)
    unused = update(replaced, 6)
    update(replaced, 7)
    api.delete_layer_version(LayerName="shared", VersionNumber=1)
    # Only packages in the blob store are available through another function.
    assert package_status(untouched, old) == package_status(untouched, unused) == 200
    skip_hours_until(lambda: package_status(replaced, old) == package_status(replaced, unused) == 404)

    with FunctionHost(tmp_path, [node.endpoint]):
        assert [invoke(api, name) for name in (untouched, layered, published, replaced, f"{published}:1")] == [3, 4, 5, 7, 1]
