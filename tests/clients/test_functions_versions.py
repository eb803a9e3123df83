"""Versions and aliases, as tools that deploy functions use them."""

import json
import re

import pytest
from support.aws import arn_of, eventually, refused
from support.functions import Running, package, wanted

MISSING, PARAMETER = "ResourceNotFoundException", "InvalidParameterValueException"


@pytest.fixture
def name(make_function):
    return make_function(Publish=True)["FunctionName"]


def test_a_version_keeps_what_the_function_was(functions, other_functions, make_function):
    made = make_function(Publish=True, Description="first")
    name, arn = made["FunctionName"], made["FunctionArn"]
    assert made["Version"] == "1"
    # It has not changed, and is not published once more.
    again = functions.publish_version(FunctionName=name, Description="other")
    assert (again["Version"], again["FunctionArn"], again["Description"]) == ("1", f"{arn}:1", "first")
    functions.update_function_configuration(FunctionName=name, Timeout=9)
    second = other_functions.publish_version(FunctionName=name, Description="slower")
    assert (second["Version"], second["Timeout"], second["Description"]) == ("2", 9, "slower")
    assert functions.get_function_configuration(FunctionName=name, Qualifier="1")["Timeout"] == 3
    assert functions.get_function(FunctionName=f"{arn}:2")["Configuration"]["FunctionArn"] == f"{arn}:2"

    code = functions.update_function_code(FunctionName=name, ZipFile=package("# new"), Publish=True)
    assert code["Version"] == "3"
    listed = [version["Version"] for version in other_functions.list_versions_by_function(FunctionName=name)["Versions"]]
    assert listed == ["$LATEST", "1", "2", "3"]
    pages = functions.get_paginator("list_versions_by_function").paginate(FunctionName=name, PaginationConfig={"PageSize": 3})
    assert [len(page["Versions"]) for page in pages] == [3, 1]
    functions.delete_function(FunctionName=name, Qualifier="1")
    with refused(MISSING, f"Function not found: {arn}:1", 404):
        functions.get_function(FunctionName=name, Qualifier="1")
    with refused("PreconditionFailedException", "Revision Id", 412):
        functions.publish_version(FunctionName=name, RevisionId="another")
    with refused(PARAMETER, "CodeSHA256 (none) is different"):
        functions.publish_version(FunctionName=name, CodeSha256="none")


def test_an_alias_leads_to_versions(functions, other_functions, name):
    functions.update_function_configuration(FunctionName=name, Timeout=9)
    functions.publish_version(FunctionName=name)
    weights = {"AdditionalVersionWeights": {"2": 0.2}}
    alias = functions.create_alias(FunctionName=name, Name="live", FunctionVersion="1", RoutingConfig=weights)
    assert (alias["FunctionVersion"], alias["Description"], alias["RoutingConfig"]) == ("1", "", weights)
    moved = other_functions.update_alias(
        FunctionName=name, Name="live", FunctionVersion="2", RoutingConfig={}, RevisionId=alias["RevisionId"]
    )
    assert "RoutingConfig" not in moved and moved["RevisionId"] != alias["RevisionId"]
    found = functions.get_function_configuration(FunctionName=name, Qualifier="live")
    assert (found["Version"], found["Timeout"]) == ("2", 9) and found["FunctionArn"].endswith(f"{name}:live")
    with refused("PreconditionFailedException", status=412):
        functions.update_alias(FunctionName=name, Name="live", Description="late", RevisionId=alias["RevisionId"])
    with refused("ResourceConflictException", "[live]", 409):
        functions.delete_function(FunctionName=name, Qualifier="2")
    functions.create_alias(FunctionName=name, Name="next", FunctionVersion="$LATEST")
    assert [alias["Name"] for alias in functions.list_aliases(FunctionName=name)["Aliases"]] == ["live", "next"]
    assert [alias["Name"] for alias in functions.list_aliases(FunctionName=name, FunctionVersion="2")["Aliases"]] == ["live"]
    functions.delete_alias(FunctionName=name, Name="live")
    functions.delete_alias(FunctionName=name, Name="live")
    with refused(MISSING, "Cannot find alias arn", 404):
        functions.get_alias(FunctionName=name, Name="live")


def test_an_alias_has_a_policy_and_event_settings_of_its_own(functions, other_functions, name):
    functions.create_alias(FunctionName=name, Name="live", FunctionVersion="1")
    permission = {"StatementId": "s3", "Action": "lambda:InvokeFunction", "Principal": "s3.amazonaws.com"}
    functions.add_permission(FunctionName=name, Qualifier="live", **permission)
    with refused(MISSING, "does not exist", 404):
        functions.get_policy(FunctionName=name)
    assert f"{name}:live" in other_functions.get_policy(FunctionName=name, Qualifier="live")["Policy"]
    functions.remove_permission(FunctionName=name, Qualifier="live", StatementId="s3")
    functions.put_function_event_invoke_config(FunctionName=name, Qualifier="live", MaximumRetryAttempts=1)
    functions.put_function_event_invoke_config(FunctionName=name, MaximumRetryAttempts=0)
    listed = functions.list_function_event_invoke_configs(FunctionName=name)["FunctionEventInvokeConfigs"]
    assert [(one["FunctionArn"].rsplit(":", 1)[1], one["MaximumRetryAttempts"]) for one in listed] == [("$LATEST", 0), ("live", 1)]
    functions.delete_function_event_invoke_config(FunctionName=name, Qualifier="live")
    with refused(MISSING, "live doesn't have an EventInvokeConfig", 404):
        functions.get_function_event_invoke_config(FunctionName=name, Qualifier="live")


@pytest.mark.parametrize(
    "wrong, code, words",
    [
        ({"FunctionVersion": "10"}, MISSING, ":10"),
        ({"Name": "7"}, "ValidationException", "at 'name' failed to satisfy constraint"),
        ({"RoutingConfig": {"AdditionalVersionWeights": {"1": 0.5}}}, PARAMETER, "already included in routing"),
        ({"RoutingConfig": {"AdditionalVersionWeights": {"1": 0.5, "2": 0.5}}}, PARAMETER, "cannot be greater than 1"),
        ({"RoutingConfig": {"AdditionalVersionWeights": {"2": 2.0}}}, "ValidationException", "'{2=2.0}'"),
        ({"FunctionVersion": "$LATEST", "RoutingConfig": {"AdditionalVersionWeights": {"1": 0.5}}}, PARAMETER, "$LATEST is not"),
    ],
)
def test_an_alias_that_leads_nowhere_is_refused(functions, name, wrong, code, words):
    with refused(code, words, 404 if code == MISSING else 400):
        functions.create_alias(FunctionName=name, **{"Name": "live", "FunctionVersion": "1", **wrong})


def test_whoever_runs_the_function_runs_its_versions(functions, endpoint, tmp_path, name):
    functions.create_alias(FunctionName=name, Name="live", FunctionVersion="1")
    with Running(tmp_path, endpoint, name):
        answer = functions.invoke(FunctionName=name, Qualifier="live", Payload=b"7")
        assert (answer["ExecutedVersion"], answer["Payload"].read()) == ("1", b"7")
        with refused(MISSING, ":9", 404):
            functions.invoke(FunctionName=name, Qualifier="9")


def test_an_alias_sends_a_part_of_the_invocations_to_new_code(functions, endpoint, tmp_path, sqs, queue, name):
    functions.update_function_configuration(FunctionName=name, Description="new")
    functions.publish_version(FunctionName=name)
    weights = {"AdditionalVersionWeights": {"2": 0.5}}
    functions.create_alias(FunctionName=name, Name="live", FunctionVersion="1", RoutingConfig=weights)

    def invoke(qualifier):
        answer = functions.invoke(FunctionName=name, Qualifier=qualifier)
        return answer["ExecutedVersion"], json.loads(answer["Payload"].read())

    with Running(tmp_path / "old", endpoint, name) as old, Running(tmp_path / "new", endpoint, f"{name}:2") as new:
        old.do({"answer": "old"})
        new.do({"answer": "new"})
        eventually(lambda: invoke("2") == ("2", "new"), 60)
        assert [invoke(one) for one in ("$LATEST", "1")] == [("$LATEST", "old"), ("1", "old")]
        assert {invoke("live") for _ in range(40)} == {("1", "old"), ("2", "new")}
        context = new.seen()[-1]["context"]
        assert context["function_version"] == "2" and context["invoked_function_arn"].endswith(f":{name}:live")
        # What queues give by an alias is shared out, too.
        before = len(old.seen()), len(new.seen())
        source = {"EventSourceArn": arn_of(sqs, queue), "BatchSize": 1}
        functions.create_event_source_mapping(FunctionName=f"{name}:live", **source)
        for _ in range(4):
            sqs.send_message_batch(QueueUrl=queue, Entries=[{"Id": str(n), "MessageBody": "x"} for n in range(10)])
        eventually(lambda: len(old.seen()) + len(new.seen()) == sum(before) + 40, 30)
        assert len(old.seen()) > before[0] and len(new.seen()) > before[1]


def test_an_event_waits_for_who_runs_its_version(functions, endpoint, tmp_path, name):
    functions.create_alias(FunctionName=name, Name="live", FunctionVersion="1")
    functions.invoke(FunctionName=name, Qualifier="live", InvocationType="Event", Payload=b"1")
    with Running(tmp_path, endpoint, f"{name}:live") as app:
        [seen] = app.wait_seen()
        assert (seen["event"], seen["context"]["function_version"]) == (1, "1")


def test_a_version_that_is_not_there_is_not_run(endpoint, tmp_path, name):
    for options, said in (([], f"Function not found: .*{name}:9"), (["--timeout", "7"], "timeout and memory size cannot be changed")):
        with Running(tmp_path, endpoint, f"{name}:9", *options) as app:
            assert app.process.wait(60) == 1
            assert re.search(said, app.log())


def test_a_deleted_function_leaves_no_version(functions, name):
    functions.delete_function(FunctionName=name)
    functions.create_function(**wanted(name))
    assert len(functions.list_versions_by_function(FunctionName=name)["Versions"]) == 1
    functions.delete_function(FunctionName=name)
