"""API destinations and their connections."""

import base64
import itertools
import json
import urllib.parse

import pytest
from support.aws import eventually, refused
from support.endpoints import HttpEndpoint
from support.events import Rule
from support.guarded import ROLE, User, denied, fresh, guarded_cluster, may, may_not
from support.pipes import API_KEY, PASSWORD, api_destination, messages
from support.tracing import Account

BASIC = "Basic " + base64.b64encode(f"user:{PASSWORD}".encode()).decode()


@pytest.fixture
def events(root):
    return root.aws("events")


@pytest.fixture
def server():
    with HttpEndpoint() as server:
        yield server


def rule(events, arn, **members):
    return Rule(events, {"Arn": arn, "RoleArn": ROLE, "InputPath": "$.detail"} | members)


def test_a_request_has_the_parameters_of_the_connection_and_the_target(root, events, server):
    secret = [{"Key": "secret", "Value": PASSWORD, "IsValueSecret": True}]
    parameters = dict.fromkeys(["HeaderParameters", "QueryStringParameters", "BodyParameters"], secret)
    auth = {"BasicAuthParameters": {"Username": "user", "Password": PASSWORD}, "InvocationHttpParameters": parameters}
    statuses = [200, 503]
    server.answer = lambda request: (statuses.pop(), PASSWORD, {})
    arn = api_destination(events, server.url + "/orders/*", "BASIC", auth, "basic")
    http = {"PathParameterValues": ["$.detail.id"], "HeaderParameters": {"secret": "other", "Host": "other"}, "QueryStringParameters": {"a": "b"}}
    event_id = rule(events, arn, HttpParameters=http).put({"id": "../x?y"})
    for request in (server.next(), server.next()):
        assert request.path == f"/orders/..%2Fx%3Fy?a=b&secret={PASSWORD}"
        assert [request.headers[name] for name in ("Authorization", "secret", "Host")] == [BASIC, PASSWORD, server.url.removeprefix("http://")]
        assert request.document == {"id": "../x?y", "secret": PASSWORD}

    visible = [events.describe_connection(Name="basic"), events.list_connections(), root.steps(event_id, "delivered"), root.nodes[0].log_text()]
    assert PASSWORD not in str(visible)


def test_an_oauth_token_is_reused_until_it_is_rejected(events, server):
    tokens = map(str, itertools.count())
    server.answer = lambda request: 401 if request.document["n"] == 2 and request.headers["Authorization"] == "Bearer 0" else 200
    with HttpEndpoint(lambda _: (200, json.dumps({"access_token": next(tokens), "expires_in": "3600"}), {})) as issuer:
        oauth = {"AuthorizationEndpoint": issuer.url, "HttpMethod": "POST", "ClientParameters": {"ClientID": "user", "ClientSecret": PASSWORD}}
        sender = rule(events, api_destination(events, server.url, "OAUTH_CLIENT_CREDENTIALS", {"OAuthParameters": oauth}))
        for number in range(3):
            sender.put({"n": number})
            assert server.next().headers["Authorization"] == "Bearer 0"
        assert server.next().headers["Authorization"] == "Bearer 1"
        request = issuer.next()
        assert (request.form, request.headers["Authorization"]) == ({"grant_type": "client_credentials"}, BASIC)


@pytest.mark.parametrize("decode", [urllib.parse.unquote_plus, str])
def test_a_token_endpoint_gets_the_secret_whether_or_not_it_decodes(events, server, decode):
    def issue(request):
        credentials = decode(base64.b64decode(request.headers["Authorization"].split()[1]).decode())
        return (200, '{"access_token": "1"}', {}) if (credentials, request.path) == ("user:a+%41", "/?grant_type=client_credentials") else 401

    with HttpEndpoint(issue) as issuer:
        oauth = {"AuthorizationEndpoint": issuer.url, "HttpMethod": "GET", "ClientParameters": {"ClientID": "user", "ClientSecret": "a+%41"}}
        rule(events, api_destination(events, server.url, "OAUTH_CLIENT_CREDENTIALS", {"OAuthParameters": oauth})).put({})
        assert server.next().headers["Authorization"] == "Bearer 1"


def test_retry_after_applies_to_any_retryable_status_and_to_token_endpoints(events, server):
    server.answer = lambda request: (int(request.path[1:4]), "", {} if request.path == "/503" else {"Retry-After": "600"})
    oauth = {"AuthorizationEndpoint": server.url + "/429", "HttpMethod": "POST", "ClientParameters": {"ClientID": "user", "ClientSecret": PASSWORD}}
    rule(events, api_destination(events, server.url, "OAUTH_CLIENT_CREDENTIALS", {"OAuthParameters": oauth})).put({})
    for status in (409, 500, 503):
        rule(events, api_destination(events, f"{server.url}/{status}")).put({})
    # The retries of the destination that asks for no delay are the clock.
    paths = []
    while paths.count("/503") < 3:
        paths.append(server.next().path)
    assert sorted(paths) == ["/409", "/429", "/500"] + ["/503"] * 3


def test_events_wait_while_their_connection_is_deauthorized(root, events, server):
    sender = rule(events, api_destination(events, server.url, name="rotated"))
    events.deauthorize_connection(Name="rotated")
    assert events.describe_api_destination(Name="rotated")["ApiDestinationState"] == "INACTIVE"
    assert "deauthorized" in str(root.steps(sender.put({}), "failed"))
    events.update_connection(Name="rotated", AuthParameters={"ApiKeyAuthParameters": {"ApiKeyName": "X-Key", "ApiKeyValue": "new"}})
    assert server.next().headers["X-Key"] == "new"


def test_the_rate_limit_uses_up_no_retries(root, events, server):
    sender = rule(events, api_destination(events, server.url, name="slow", InvocationRateLimitPerSecond=1), RetryPolicy={"MaximumRetryAttempts": 0})
    events.put_events(Entries=[sender.entry({"n": number}) for number in range(10)])
    eventually(lambda: 'result="throttled"' in root.nodes[0].text("/metrics"))
    events.update_api_destination(Name="slow", InvocationRateLimitPerSecond=100)
    assert {server.next().document["n"] for _ in range(10)} == set(range(10))


@pytest.mark.parametrize("status", [302, 400, 503])
def test_a_redirect_a_client_error_or_a_negative_retry_after_is_dead_lettered(root, events, server, status):
    dead, server.answer = root.queue(), lambda _: (status, "", {"Location": server.url + "/other"} | ({"Retry-After": "-1"} if status == 503 else {}))
    rule(events, api_destination(events, server.url), DeadLetterConfig={"Arn": dead.arn}).put({})
    assert str(status) in messages(dead)[0]["MessageAttributes"]["ERROR_MESSAGE"]["StringValue"]
    assert server.arrived.qsize() == 1


def test_the_address_guard_applies(server):
    with guarded_cluster(LEVADA_PARTITIONS="2", LEVADA_DELIVERY_ALLOW_LOOPBACK="false") as cluster:
        account = Account(cluster.nodes)
        events = account.aws("events")
        assert "delivery blocked" in str(account.steps(rule(events, api_destination(events, server.url)).put({}), "failed"))
        assert server.nothing_came()


def test_another_account_cannot_use_a_connection(root, events, server):
    other = root.other("111122223333").aws("events")
    arn = events.create_connection(Name="private", AuthorizationType="API_KEY", AuthParameters=API_KEY)["ConnectionArn"]
    with refused("ResourceNotFoundException"):
        other.create_api_destination(Name="foreign", ConnectionArn=arn, InvocationEndpoint=server.url, HttpMethod="POST")
    assert other.list_connections()["Connections"] == []


def test_a_connection_has_the_responses_that_aws_returns(events):
    def basic(user):
        return {"BasicAuthParameters": {"Username": user, "Password": PASSWORD}, "InvocationHttpParameters": {}}

    members = {"ConnectionArn", "ConnectionState", "CreationTime", "LastModifiedTime", "ResponseMetadata"}
    created = events.create_connection(Name="recorded", AuthorizationType="BASIC", AuthParameters=basic("first"))
    updated = events.update_connection(Name="recorded", AuthorizationType="BASIC", AuthParameters=basic("second"))
    described = events.describe_connection(Name="recorded")
    deleted = events.delete_connection(Name="recorded")
    assert [each["ConnectionState"] for each in (created, updated, described, deleted)] == ["AUTHORIZED"] * 3 + ["DELETING"]
    assert set(created) == members and set(updated) == set(deleted) == members | {"LastAuthorizedTime"}
    assert set(described) == members | {"LastAuthorizedTime", "Name", "AuthorizationType", "AuthParameters", "SecretArn"}
    assert described["AuthParameters"] == {"BasicAuthParameters": {"Username": "second"}, "InvocationHttpParameters": {}}
    assert ":secret:events!connection/recorded/" in described["SecretArn"]
    with refused("ResourceNotFoundException", "Failed to describe the connection(s). Connection 'recorded' does not exist."):
        events.describe_connection(Name="recorded")


def test_a_destination_has_the_responses_that_aws_returns(events, server):
    arn = api_destination(events, server.url, name="listed", Description="first")
    updated = events.update_api_destination(Name="listed", HttpMethod="PUT", Description="second")
    assert set(updated) == {"ApiDestinationArn", "ApiDestinationState", "CreationTime", "LastModifiedTime", "ResponseMetadata"}
    [summary] = events.list_api_destinations(NamePrefix="listed")["ApiDestinations"]
    expected = {"ApiDestinationArn": arn, "ApiDestinationState": "ACTIVE", "HttpMethod": "PUT", "InvocationRateLimitPerSecond": 300}
    assert expected.items() <= summary.items()
    assert set(summary) - set(expected) == {"ConnectionArn", "CreationTime", "InvocationEndpoint", "LastModifiedTime", "Name"}
    described = events.describe_api_destination(Name="listed")
    assert described == summary | {"Description": "second", "ResponseMetadata": described["ResponseMetadata"]}
    events.delete_api_destination(Name="listed")
    with refused("ResourceNotFoundException", "Failed to describe the api-destination(s). An api-destination 'listed' does not exist."):
        events.describe_api_destination(Name="listed")


def test_validation_errors_have_the_text_that_aws_returns(events):
    with refused("ValidationException", r"Value 'a b' at 'name' failed to satisfy constraint: Member must satisfy regular expression pattern: [\.\-_A-Za-z0-9]+"):
        events.create_connection(Name="a b", AuthorizationType="API_KEY", AuthParameters=API_KEY)
    with refused("ValidationException", "1 validation error detected: Value 'NONE' at 'authorizationType' failed to satisfy constraint: Member must satisfy enum"):
        events.create_connection(Name="a", AuthorizationType="NONE", AuthParameters=API_KEY)
    with refused("ValidationException", "2 validation errors detected: Value 'arn' at 'connectionArn' failed to satisfy constraint"):
        events.create_api_destination(Name="a", ConnectionArn="arn", InvocationEndpoint="https://example.com", HttpMethod="FETCH")


@pytest.mark.parametrize("has_uuid", [False, True])
def test_a_policy_can_name_a_connection_or_destination_with_or_without_its_uuid(root, events, server, has_uuid):
    destination = api_destination(events, server.url, name=(name := fresh()))
    connection = events.describe_connection(Name=name)["ConnectionArn"]
    names = [arn if has_uuid else arn.rsplit("/", 1)[0] for arn in (connection, destination)]
    user = User(root.nodes[0], may("*"), may_not("events:*", on=names))("events")
    with denied("events:CreateApiDestination"):
        user.create_api_destination(Name=fresh(), ConnectionArn=connection, InvocationEndpoint=server.url, HttpMethod="POST")
    with denied("events:InvokeApiDestination"):
        rule(user, destination)
    User(root.nodes[0], may("*"), {"Effect": "Deny", "Action": "*", "NotResource": names})("events").describe_connection(Name=name)


def test_a_new_authorization_endpoint_gets_no_stored_secret(events, server):
    client, http = {"ClientID": "user", "ClientSecret": PASSWORD}, {"HeaderParameters": [{"Key": "a", "Value": PASSWORD, "IsValueSecret": True}]}
    oauth = {"AuthorizationEndpoint": server.url, "HttpMethod": "POST", "ClientParameters": client, "OAuthHttpParameters": http}
    api_destination(events, server.url, "OAUTH_CLIENT_CREDENTIALS", {"OAuthParameters": oauth}, name := fresh())
    update = {"AuthorizationEndpoint": server.url}
    events.update_connection(Name=name, AuthParameters={"OAuthParameters": update})
    update["AuthorizationEndpoint"] += "/other"
    for missing, addition in (("ClientSecret", {"ClientParameters": {"ClientSecret": "new"}}), ("OAuthHttpParameters", {"OAuthHttpParameters": {}})):
        with refused("ValidationException", missing):
            events.update_connection(Name=name, AuthParameters={"OAuthParameters": update})
        update |= addition
    events.update_connection(Name=name, AuthParameters={"OAuthParameters": update})
