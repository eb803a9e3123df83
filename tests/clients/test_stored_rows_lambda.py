"""Lambda's rows from the last release open after an upgrade, including malformed ones."""

import json
import urllib.request

from support.aws import arn_of, sqs_client
from support.functions import lambda_client, package, wanted

FUNCTION = {"FunctionName": "f"}
ALIAS = FUNCTION | {"Qualifier": "live"}
LAYER = {"LayerName": "l", "VersionNumber": 1}
READS = [
    ("get_function", FUNCTION),
    ("get_function_configuration", ALIAS),
    ("get_function_code_signing_config", FUNCTION),
    ("get_function_recursion_config", FUNCTION),
    ("get_runtime_management_config", FUNCTION),
    ("get_function_event_invoke_config", ALIAS),
    ("get_policy", ALIAS),
    ("get_layer_version", LAYER),
    ("get_layer_version_policy", LAYER),
    ("list_functions", {"FunctionVersion": "ALL"}),
    ("list_aliases", FUNCTION),
    ("list_function_url_configs", FUNCTION),
    ("list_provisioned_concurrency_configs", FUNCTION),
    ("list_event_source_mappings", {}),
    ("list_code_signing_configs", {}),
    ("list_layers", {}),
]


def populate(endpoint):
    api, sqs = lambda_client(endpoint), sqs_client(endpoint)
    queue = arn_of(sqs, sqs.create_queue(QueueName="q")["QueueUrl"])
    layer = api.publish_layer_version(LayerName="l", Content={"ZipFile": package()}, CompatibleRuntimes=["go1.x"])
    api.add_layer_version_permission(**LAYER, StatementId="s", Action="lambda:GetLayerVersion", Principal="*")
    settings = {
        "DeadLetterConfig": {"TargetArn": queue},
        "Environment": {"Variables": {"A": "a"}},
        "ImageConfig": {"Command": ["run"]},
        "Layers": [layer["LayerVersionArn"]],
        "LoggingConfig": {"LogFormat": "JSON"},
        "SnapStart": {"ApplyOn": "PublishedVersions"},
        "VpcConfig": {"SubnetIds": ["subnet-1"]},
    }
    api.create_function(**wanted("f", Publish=True, Tags={"team": "a"}, **settings))
    api.update_function_code(**FUNCTION, ZipFile=package("second"), Publish=True)
    routing = {"AdditionalVersionWeights": {"2": 0.1}}
    api.create_alias(**FUNCTION, Name="live", FunctionVersion="1", RoutingConfig=routing)
    for sid, principal in {"z": "sns.amazonaws.com", "a": "111122223333"}.items():
        api.add_permission(**ALIAS, StatementId=sid, Action="lambda:*", Principal=principal, SourceArn=queue)
    api.put_function_concurrency(**FUNCTION, ReservedConcurrentExecutions=5)
    api.put_provisioned_concurrency_config(**ALIAS, ProvisionedConcurrentExecutions=2)
    api.put_function_event_invoke_config(**ALIAS, MaximumRetryAttempts=1)
    api.put_function_recursion_config(**FUNCTION, RecursiveLoop="Allow")
    api.put_runtime_management_config(**FUNCTION, UpdateRuntimeOn="FunctionUpdate")
    api.create_function_url_config(**ALIAS, AuthType="AWS_IAM", Cors={"MaxAge": 5})
    api.create_event_source_mapping(FunctionName="f:live", EventSourceArn=queue, BatchSize=3)
    signing = api.create_code_signing_config(AllowedPublishers={"SigningProfileVersionArns": [queue]})
    arn = signing["CodeSigningConfig"]["CodeSigningConfigArn"]
    api.put_function_code_signing_config(**FUNCTION, CodeSigningConfigArn=arn)


def read_all(endpoint):
    api = lambda_client(endpoint)
    responses = {action: getattr(api, action)(**request) for action, request in READS}
    for response in responses.values():
        del response["ResponseMetadata"]
        if "Policy" in response:
            response["Policy"] = json.loads(response["Policy"])
    return responses


def test_responses_are_unchanged(released_node):
    populate(released_node.endpoint)
    before = read_all(released_node.endpoint)
    released_node.upgrade()
    assert read_all(released_node.endpoint) == before


def test_the_last_release_reads_new_rows(released_node, last_binary):
    released_node.upgrade()
    populate(released_node.endpoint)
    written = read_all(released_node.endpoint)
    released_node.upgrade(to=last_binary)
    assert read_all(released_node.endpoint) == written


def test_malformed_members_are_dropped(released_node):
    endpoint = released_node.endpoint
    populate(endpoint)
    settings = {"LoggingConfig": "JSON", "EphemeralStorage": 1024, "VpcConfig": "none", "Layers": 1, "PackageType": "?"}
    statement = {"StatementId": "m", "Action": "*", "Principal": "*", "SourceArn": [1]}
    for method, path, body in [
        ("PUT", "functions/f/configuration", settings | {"Environment": {"Variables": {"A": "a", "B": []}}}),
        ("POST", "functions/f/versions", {}),
        ("PUT", "functions/f/url?Qualifier=live", {"Cors": "*"}),
        ("POST", "functions/f/policy?Qualifier=live", statement),
        ("PUT", "functions/f/runtime-management-config", {"UpdateRuntimeOn": "Manual", "RuntimeVersionArn": []}),
        ("POST", "layers/l/versions", {"Content": {"S3Bucket": "code"}, "CompatibleRuntimes": 1}),
        ("POST", "code-signing-configs", {"AllowedPublishers": "all"}),
    ]:
        request = urllib.request.Request(f"{endpoint}/2015-03-31/{path}", json.dumps(body).encode(), method=method)
        urllib.request.urlopen(request, timeout=30).close()
    released_node.upgrade()

    after = read_all(endpoint)
    assert [one["Version"] for one in after["list_functions"]["Functions"]] == ["$LATEST", "1", "2", "3"]
    assert after["list_function_url_configs"]["FunctionUrlConfigs"][0]["AuthType"] == "AWS_IAM"
    assert after["get_policy"]["Policy"]["Statement"][-1]["Condition"] == {"ArnLike": {"AWS:SourceArn": [1]}}
    assert after["list_layers"]["Layers"][0]["LatestMatchingVersion"]["Version"] == 2
    assert len(after["list_code_signing_configs"]["CodeSigningConfigs"]) == 2
    updated = lambda_client(endpoint).update_function_configuration(**FUNCTION, LoggingConfig={"LogFormat": "JSON"})
    assert updated["LoggingConfig"]["LogFormat"] == "JSON"
    assert (updated["Environment"], updated["EphemeralStorage"]) == ({"Variables": {"A": "a"}}, {"Size": 512})
