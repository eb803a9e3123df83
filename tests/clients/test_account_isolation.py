"""Only the default account operates the cluster. Every admin route and console page is tried as a second account."""

import json
import re
from urllib.parse import urlencode

import pytest
import urllib3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support import nodes
from support.functions import wanted
from support.guarded import ACCOUNT, BUCKET, ROLE, User, guarded_cluster, may, may_not, table
from support.keys import ROOT, allow, client, new_user
from support.kinesis import wait_active
from support.operate import levada
from support.pipes import at, create_pipe, schedule

SECOND = "444455556666"
# The name of each of the operator's resources, and the body of its message.
NAME, SECRET = "payroll", "salary-4711"

OPERATOR_ROUTES = [
    "auth/issuer",
    "auth/mode",
    "auth/revoke-root-keys",
    "auth/root-key",
    "backup/complete",
    "backup/fetch",
    "backup/forget",
    "backup/start",
    "cluster/add",
    "cluster/cancel",
    "cluster/drain",
    "cluster/partitions",
    "cluster/rebalance",
    "cluster/remove",
    "cluster/replace",
    "cluster/step-down",
    "cluster/transfer",
    "cluster/undrain",
    "doctor",
    "outbox/list",
    "outbox/show",
    "quotas/list",
    "quotas/set",
    "report",
    "scrub/start",
    "scrub/status",
    "tiering/adopt",
    "tiering/status",
    "upgrade/finalize",
    "upgrade/hold",
    "upgrade/status",
]
LIST_ROUTES = [
    "alarms/list",
    "api-destinations/list",
    "applications/list",
    "firehose/list",
    "functions/list",
    "metrics/list",
    "pipes/list",
    "queues/list",
    "quotas/show",
    "remotes/list",
    "schedules/list",
    "schedules/search",
    "streams/list",
    "tables/list",
    "topics/failing",
    "topics/list",
    "topology/checks",
    "topology/graph",
    "topology/queues",
    "topology/regions",
    "topology/routes",
    "topology/search",
    "video/list",
]
RESOURCE_ROUTES = [
    "alarms/ready",
    "alarms/show",
    "api-destinations/show",
    "applications/show",
    "firehose/flush",
    "firehose/preview",
    "firehose/show",
    "functions/logs",
    "functions/pause",
    "functions/resume",
    "functions/rewind",
    "functions/show",
    "functions/try",
    "pipes/show",
    "queues/delete-messages",
    "queues/peek",
    "queues/redrive-messages",
    "queues/release-messages",
    "queues/search",
    "queues/show",
    "remotes/show",
    "rules/try",
    "schedules/show",
    "streams/consumers",
    "streams/leases",
    "streams/search",
    "streams/show",
    "tables/show",
    "topics/show",
    "topics/try",
    "video/show",
]
TRACE_ROUTES = ["trace/list", "trace/recent", "trace/set", "trace/show"]
GET_ROUTES = ["/metrics", "/_levada/status", "/_levada/outbox", "/_levada/outbox/1f"]

# Each page's status for the second account: in its own scope, and with `?account=` naming the operator's.
SECTIONS = ["alarms", "applications", "dead-letters", "delivery", "functions", "queues", "streams", "topics", "video"]
SECTIONS += ["groups", "logs", "pipes", "policies", "roles", "rules", "schedules", "stacks", "users"]
SECTIONS += ["api-destinations", "remotes", "tables"]
PAGES = {
    **dict.fromkeys(SECTIONS, (200, 403)),
    **{f"{section}/*": (404, 403) for section in SECTIONS},
    **{f"{section}/*/settings": (404, 403) for section in ("functions", "logs", "queues", "streams", "topics")},
    **dict.fromkeys(["logs/*/streams", "stacks/*/events", "stacks/*/template", "topics/*/subscriptions"], (404, 403)),
    **dict.fromkeys(["buckets/*", "buckets/*/download", "buckets/*/object", "buckets/*/settings"], (404, 403)),
    "tables/*/items": (404, 403),
    "buckets": (200, 403),
    "regions": (200, 403),
    "": (200, 200),
    "nodes": (403, 403),
    "outbox": (403, 403),
    "outbox/*": (403, 403),
    "queues/*/messages/*": (404, 403),
    "queues/*/search": (404, 403),
    "streams/*/search": (404, 403),
    "metrics": (200, 403),
    "topology": (200, 403),
    "search": (200, 403),
    "traces": (200, 200),
    "test-pattern": (200, 200),
    "sign-in": (303, 303),
    "streams/*/result": (200, 200),
}
# tests/console/test_forms.py covers the forms in console/src/forms.
FORMS = {"queues/*/messages/*": "edited", "dead-letters/*": "all", "delivery/*": "flush", "functions/*": "pause"}


def send(method, url, **options):
    return urllib3.PoolManager().request(method, url, retries=False, timeout=60, **options)


def signed(node, key, method, path, body=None, headers=None):
    request = AWSRequest(method, node.endpoint + path, data=body, headers={"Content-Type": "application/json"})
    SigV4Auth(Credentials(*key), "levada", "us-east-1").add_auth(request)
    response = send(method, request.url, body=body, headers=dict(request.headers) | (headers or {}))
    return response.status, response.data.decode(errors="replace")


def operate(node, key, route, **request):
    return signed(node, key, "POST", f"/_levada/{route}", json.dumps(request))


def console(node, key):
    """Signs in, and returns a function that requests a page or submits a form."""
    headers = {"Origin": node.endpoint, "Content-Type": "application/x-www-form-urlencoded"}
    form = urlencode({"access_key": key[0], "secret_key": key[1]})
    headers["Cookie"] = send("POST", f"{node.endpoint}/console/sign-in", body=form, headers=headers).headers["Set-Cookie"].split(";")[0]

    def visit(page, form=None, **query):
        url = f"{node.endpoint}/console/{page.replace('*', NAME, 1).replace('*', '1:0')}?{urlencode(query)}"
        response = send("POST" if form else "GET", url, body=form and urlencode(form), headers=headers)
        return response.status, response.data.decode()

    return visit


@pytest.fixture(scope="module")
def node():
    with guarded_cluster(LEVADA_CONSOLE_CHANGES="true") as cluster:
        node = cluster.nodes[0]
        sqs, kinesis = client(node, "sqs"), client(node, "kinesis")
        sqs.send_message(QueueUrl=sqs.create_queue(QueueName=NAME)["QueueUrl"], MessageBody=SECRET)
        kinesis.create_stream(StreamName=NAME, ShardCount=1)
        wait_active(kinesis, NAME)
        kinesis.put_record(StreamName=NAME, PartitionKey="k", Data=SECRET)
        client(node, "sns").create_topic(Name=NAME)
        client(node, "events").create_event_bus(Name=NAME)
        queue = f"arn:aws:sqs:us-east-1:{ACCOUNT}:{NAME}"
        client(node, "scheduler").create_schedule(**schedule(queue, at(86_400), Input=SECRET) | {"Name": NAME})
        create_pipe(client(node, "pipes"), queue, queue.replace(":sqs:", ":sns:"), Name=NAME, DesiredState="STOPPED")
        client(node, "firehose").create_delivery_stream(DeliveryStreamName=NAME, S3DestinationConfiguration=BUCKET)
        client(node, "lambda").create_function(**wanted(NAME))
        client(node, "dynamodb").create_table(**table(TableName=NAME))
        events, key = client(node, "events"), {"ApiKeyAuthParameters": {"ApiKeyName": "key", "ApiKeyValue": SECRET}}
        connection = events.create_connection(Name=NAME, AuthorizationType="API_KEY", AuthParameters=key)["ConnectionArn"]
        events.create_api_destination(Name=NAME, ConnectionArn=connection, InvocationEndpoint=node.endpoint, HttpMethod="POST")
        client(node, "kinesisvideo").create_stream(StreamName=NAME)
        client(node, "kinesisanalyticsv2").create_application(
            ApplicationName=NAME, RuntimeEnvironment="FLINK-1_20", ServiceExecutionRole=ROLE
        )
        metric = {"Namespace": "n", "MetricName": "m", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1}
        client(node, "cloudwatch").put_metric_alarm(AlarmName=NAME, Threshold=1, ComparisonOperator="LessThanThreshold", **metric)
        yield node


@pytest.fixture(scope="module", params=["root", "administrator"])
def second(node, request):
    """A key of the second account that its own policies do not restrict."""
    created = json.loads(operate(node, ROOT, "auth/root-key", account=SECOND)[1])
    key = (created["access_key_id"], created["secret_access_key"])
    if request.param == "administrator":
        iam = client(node, "iam", key)
        name, key = new_user(iam)
        iam.put_user_policy(UserName=name, PolicyName="all", PolicyDocument=allow("*"))
    return key


def source(*patterns):
    paths = [path for pattern in patterns for path in nodes.ROOT.glob(f"crates/*/{pattern}")]
    return "\n".join(path.read_text().split("#[cfg(test)]")[0] for path in paths)


def test_the_tables_list_every_route_and_page():
    routers = source(*(f"server/src/{name}.rs" for name in ("auth", "operations", "pages")))
    routes = set(re.findall(r'"([a-z/-]+)"\s*(?:=>|\||if )', routers) + re.findall(r'name == "([^"]+)"', routers))
    routes |= set(re.findall(r'"([a-z]+/[a-z-]+)" =>', source("server/src/**/*.rs")))
    operations = set(re.findall(r'AdminOperation::(?:view|change)\("([^"]+)', source("*/src/**/*.rs")))
    # iam/explain, which is declared by a constant, has tests of its own.
    assert routes | operations - {"NAME", "iam/explain"} == {*OPERATOR_ROUTES, *LIST_ROUTES, *RESOURCE_ROUTES, *TRACE_ROUTES}
    assert set(re.findall(r'"(/(?!health)[^"]+)" =>', source("gateway/src/pages.rs"))) == set(GET_ROUTES[:2])
    for expected, code in zip((PAGES, FORMS), source("console/src/console.rs").split("async fn change("), strict=True):
        arms = [re.findall(r"[^, ]+", arm) for arm in re.findall(r"^\s+\[(.*?)\].* =>", code, re.MULTILINE)]
        assert {"/".join(part.strip('"') if '"' in part else "*" for part in arm) for arm in arms} == set(expected)


@pytest.mark.parametrize("route", [*OPERATOR_ROUTES, "queues/not-listed"])
def test_cluster_operations_are_refused(node, second, route):
    status, text = operate(node, second, route)
    assert status == 403 and "reserved for the operator's account" in text


@pytest.mark.parametrize("path", GET_ROUTES)
def test_a_local_proxy_does_not_open_monitoring_pages(node, second, path):
    headers = {} if "outbox" in path else {"X-Forwarded-For": "192.0.2.1"}
    assert send("GET", node.endpoint + path, headers=headers).status == 403
    assert signed(node, second, "GET", path, headers=headers)[0] == 403
    assert signed(node, ROOT, "GET", path, headers=headers)[0] in (200, 404)


@pytest.mark.parametrize("route", LIST_ROUTES + RESOURCE_ROUTES)
def test_views_are_limited_to_the_callers_account(node, second, route):
    request = {"region": "us-east-1", "name": NAME, "to": "start"}
    assert operate(node, second, route, access_key=ACCOUNT, **request)[0] == 403
    assert signed(node, second, "POST", f"/_levada/{route}", json.dumps([ACCOUNT, "us-east-1", NAME]))[0] == 403
    for selector in ({}, {"access_key": ROOT[0]}):
        status, text = operate(node, second, route, **selector, **request)
        if route in LIST_ROUTES:
            assert status == 200 and NAME not in text and ACCOUNT not in text
        else:
            assert status == 404 and f"account {SECOND}" in text


@pytest.fixture(scope="module")
def traced_id(node):
    return client(node, "sns").publish(TopicArn=f"arn:aws:sns:us-east-1:{ACCOUNT}:{NAME}", Message=SECRET)["MessageId"]


@pytest.mark.parametrize("route", TRACE_ROUTES)
def test_tracing_is_limited_to_the_callers_account(node, second, traced_id, route):
    assert operate(node, second, route, access_key=ACCOUNT, id=traced_id)[0] == 403
    assert signed(node, second, "POST", f"/_levada/{route}", json.dumps([ACCOUNT, "us-east-1", traced_id]))[0] == 403
    for selector in ({}, {"access_key": ROOT[0]}):
        status, text = operate(node, second, route, id=traced_id, **selector)
        assert (status, json.loads(text)["account"]) == (200, SECOND) and NAME not in text


def test_the_console_neither_traces_nor_tests_patterns_in_another_account(node, second, traced_id):
    operator, visit = console(node, ROOT), console(node, second)
    draft = {"bus": NAME, "event": "{}", "pattern": '{"a": [1]}'}
    for page, query, result in (("traces", {"id": traced_id}, NAME), ("test-pattern", draft, "does not match")):
        assert result in operator(page, **query)[1]
        assert result not in visit(page, **query)[1] + visit(page, account=ACCOUNT, **query)[1]


def test_explain_is_limited_to_the_callers_account(node, second):
    request = {"who": "root", "action": "sqs:SendMessage", "resource": "*"}
    assert SECOND in operate(node, second, "iam/explain", **request)[1]
    for foreign in ({"who": f"arn:aws:iam::{ACCOUNT}:root"}, {"resource": f"arn:aws:sqs:us-east-1:{ACCOUNT}:{NAME}"}):
        assert operate(node, second, "iam/explain", **request | foreign)[0] == 403


@pytest.mark.parametrize("page", PAGES)
def test_console_pages_show_nothing_of_another_account(node, second, page):
    # The operator's visit fills the console's caches.
    console(node, ROOT)(page, q=NAME[:3])
    visit = console(node, second)
    statuses, texts = zip(visit(page, q=NAME[:3], item=NAME[:3]), visit(page, q=NAME[:3], item=NAME[:3], account=ACCOUNT), strict=True)
    assert SECRET not in str(texts) and ("*" in page or NAME not in str(texts))
    assert statuses == PAGES[page]


@pytest.mark.parametrize("page", FORMS)
def test_console_forms_change_nothing_of_another_account(node, second, page):
    visit = console(node, second)
    token = re.search(r'name="token" value="([^"]+)"', visit("queues")[1])[1]
    status, text = visit(page, {"token": token, "do": FORMS[page], "name": NAME, "id": "1", "body": "x"}, account=ACCOUNT)
    assert status in (400, 403, 404) and "data-refused" in text
    assert SECRET in console(node, ROOT)("queues/*")[1]


def test_an_account_and_the_operator_see_that_accounts_messages(node, second):
    sqs = client(node, "sqs", second)
    sqs.send_message(QueueUrl=sqs.create_queue(QueueName="own")["QueueUrl"], MessageBody="own-message")
    keys = {"AWS_ACCESS_KEY_ID": second[0], "AWS_SECRET_ACCESS_KEY": second[1]}
    assert "own-message" in levada("queues", "peek", "own", endpoint=node.endpoint, environment=keys).stdout
    assert "own-message" in console(node, second)("queues/own")[1]
    assert "own-message" in console(node, ROOT)("queues/own", account=SECOND)[1]


def test_operations_honor_conditions_and_key_types(node):
    user = User(node, may("levada:*"), may_not("levada:report", Condition={"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}))
    assert [operate(node, user.key, route)[0] for route in ("auth/mode", "report")] == [200, 403]
    session = user("sts").get_session_token()["Credentials"]
    assert operate(node, [session[part] for part in ("AccessKeyId", "SecretAccessKey", "SessionToken")], "auth/root-key")[0] == 403
