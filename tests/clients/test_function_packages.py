"""Deployment packages that an earlier release stored."""

from support.boto import client
from support.hosted import FunctionHost, deploy, invoke, returning, zipped


def test_packages_of_the_last_release_run_after_an_upgrade(released_node, tmp_path):
    def code(number):
        return returning(f"{number} + shared.value", "shared")

    api = client("lambda", released_node.endpoint)
    layer = api.publish_layer_version(LayerName="shared", Content={"ZipFile": zipped({"python/shared.py": "value = 10"})})
    name = deploy(api, code(1), Layers=[layer["LayerVersionArn"]], Publish=True)
    api = client("lambda", released_node.upgrade().endpoint)
    api.update_function_code(FunctionName=name, ZipFile=zipped(code(2)))
    with FunctionHost(tmp_path, [released_node.endpoint]):
        assert [invoke(api, f"{name}:1"), invoke(api, name)] == [11, 12]
