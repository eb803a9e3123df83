"""What the docs show of a program runs: in Python as it is written, in another language under tests/interop."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from support.endpoints import HttpEndpoint, MailServer
from support.nodes import Cluster, binary

ROOT = Path(__file__).resolve().parents[2]
ENDPOINT = '"http://127.0.0.1:4566"'
# By the language of a block: the programs, by service, and what they say instead of the endpoint.
PROGRAMS = {
    "js": ("javascript/{}.test.js", "process.env.LEVADA_ENDPOINT"),
    "go": ("go/{}_test.go", 'os.Getenv("LEVADA_ENDPOINT")'),
    "rust": ("rust/tests/{}.rs", "endpoint"),
    "java": ("java/src/test/java/dev/levada/interop/{}Test.java", 'System.getenv("LEVADA_ENDPOINT")'),
}
# Each SDK in the getting started guide, and the test that uses its endpoint option.
SDKS = {"JavaScript v3": "js", "Java v2": "java", "Go v2": "go", "Rust": "rust"}


def blocks(path, language):
    return re.findall(rf"^```{language}\n(.*?)^```$", path.read_text(), re.MULTILINE | re.DOTALL)


def runs(language, service, shown):
    """Asserts that lines of the docs are in the program of a language for a service."""
    program, endpoint = PROGRAMS[language]
    named = service.title() if language == "java" else service
    source = " ".join((ROOT / "tests/interop" / program.format(named)).read_text().split())
    wanted = " ".join(shown.replace(ENDPOINT, endpoint).split())
    assert wanted in source, wanted


@pytest.mark.parametrize("sdk", SDKS)
@pytest.mark.parametrize("service", ["kinesis", "sns", "sqs"])
def test_the_readmes_line_for_an_sdk_is_one_that_runs(sdk, service):
    (line,) = re.findall(rf"^\| {sdk} \| `(.*)` \|$", (ROOT / "docs/guides/getting-started.md").read_text(), re.MULTILINE)
    assert ENDPOINT in line
    runs(SDKS[sdk], service, line)


# What the pages make, under names that no other test uses.
PAGES_ON_TOPICS = {
    "sns.md": (["orders", "steps.fifo"], ["billing", "worker.fifo"]),
    "sns/replay.md": (["ledger.fifo"], ["auditor.fifo"]),
    "sns/queues.md": (["parcels"], ["parcel-log", "parcel-heavy", "parcel-dlq"]),
}


@pytest.mark.parametrize("page", PAGES_ON_TOPICS)
def test_the_python_of_the_pages_on_topics_runs(endpoint, sns, sqs, page):
    """Its topics and queues are deleted when it has run."""
    program = "\n".join(blocks(ROOT / "docs/services" / page, "python"))
    program = program.replace(ENDPOINT, repr(endpoint))
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60)
    topics, queues = PAGES_ON_TOPICS[page]
    for name in topics:
        sns.delete_topic(TopicArn=f"arn:aws:sns:us-east-1:000000000000:{name}")
    for name in queues:
        sqs.delete_queue(QueueUrl=f"{endpoint}/000000000000/{name}")
    assert done.returncode == 0, done.stderr


def run(page, endpoint, **environment):
    """Runs the Python of a page against another endpoint."""
    program = "\n".join(blocks(ROOT / "docs/services/sns" / page, "python")).replace(ENDPOINT, repr(endpoint))
    environment = os.environ | environment
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=90, env=environment)
    assert done.returncode == 0, done.stderr


def settings(page, shown, there):
    """The settings of a page, with another address in them."""
    (text,) = blocks(ROOT / "docs/services/sns" / page, "toml")
    assert shown in text
    return "\n" + text.replace(shown, there)


def test_the_page_on_http(endpoint, sns):
    run("http.md", endpoint)
    sns.delete_topic(TopicArn="arn:aws:sns:us-east-1:000000000000:hooks")


def test_the_page_on_mail():
    with MailServer() as mail, Cluster(1, extra_config=settings("email.md", "127.0.0.1:1025", mail.address)) as cluster:
        run("email.md", cluster.nodes[0].endpoint)
        assert mail.next()[1] == ["ann@example.com"]


def test_the_page_on_text_messages():
    with HttpEndpoint() as gateway:
        with Cluster(1, extra_config=settings("sms.md", "http://127.0.0.1:8025", gateway.url)) as cluster:
            run("sms.md", cluster.nodes[0].endpoint)
            first, second = gateway.next(), gateway.next()
            assert first.document == {"to": "+15005550006", "text": "Your code is 1234", "from": "Shop"}
            assert second.document["text"] == "Alerts> Storm warning"


def test_the_page_on_functions():
    with HttpEndpoint(lambda a: 202) as functions:
        with Cluster(1, extra_config=settings("lambda.md", "http://127.0.0.1:9001", functions.url)) as cluster:
            run("lambda.md", cluster.nodes[0].endpoint)
            came = functions.next()
            assert came.path == "/2015-03-31/functions/resize/invocations"
            assert came.document["Records"][0]["Sns"]["Message"] == "picture 1"


def test_the_page_on_apps(tmp_path):
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    account = tmp_path / "account.json"
    account.write_text(json.dumps({"client_email": "a@b", "private_key": pem.decode(), "project_id": "p"}))
    token = json.dumps({"access_token": "granted", "expires_in": 3600})
    with HttpEndpoint(lambda a: (200, token, {}) if a.path == "/token" else (200, "{}", {})) as google:
        with Cluster(1, extra_config=settings("apps.md", "http://127.0.0.1:9002", google.url)) as cluster:
            run("apps.md", cluster.nodes[0].endpoint, SERVICE_ACCOUNT=str(account))
            assert google.next().path == "/token"
            assert google.next().document["message"]["notification"] == {"title": "Hi"}
            assert google.next().document["message"]["data"] == {"default": "New release"}


def run_example(example, language, tmp_path):
    """Runs an example against a new node, and returns its output."""
    interpreter = {"sh": ["bash", "-euc"], "python": [sys.executable, "-c"]}[language]
    environment = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "HOME": str(tmp_path)}
    with Cluster(1) as cluster:
        example = example.replace("http://127.0.0.1:4566", cluster.nodes[0].endpoint)
        environment |= {"LEVADA_BIN": str(binary()), "LEVADA_ENDPOINT": cluster.nodes[0].endpoint}
        done = subprocess.run([*interpreter, example], capture_output=True, text=True, timeout=120, env=environment)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.parametrize(("page", "language"), [("sqs.md", "sh"), ("dynamodb.md", "python")])
def test_the_first_example_of_a_service_page_runs(page, language, tmp_path):
    run_example(blocks(ROOT / "docs/services" / page, language)[0], language, tmp_path)


def test_the_kinesis_stream_and_queue_examples_run(tmp_path):
    stream, queue, _channel = blocks(ROOT / "docs/services/kinesis.md", "python")
    output = run_example(f"{stream}{queue}print(records)", "python", tmp_path)
    assert output.count("b'order 1'") == 2


# The setup from the getting started guide, which the service pages assume.
SHELL_SETUP = """export AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any AWS_DEFAULT_REGION=us-east-1
levada() { "$LEVADA_BIN" "$@"; }
"""


@pytest.mark.slow
def test_the_cloudwatch_alarm_and_metric_math_examples_run(tmp_path):
    page = ROOT / "docs/services/cloudwatch.md"
    alarm, composite, math, *_ = blocks(page, "sh")
    output = run_example("".join([SHELL_SETUP, alarm, *blocks(page, "console"), composite, math]), "sh", tmp_path)
    for expected in ('"AlarmName": "orders-wait"', '"AlarmName": "shop"', '"Id": "growth"'):
        assert expected in output


@pytest.mark.slow
def test_the_bucket_example_runs(tmp_path):
    (example,) = blocks(ROOT / "docs/services/s3.md", "sh")
    output = run_example(f"{SHELL_SETUP}cd\n{example}", "sh", tmp_path)
    assert "meow" in output and "remove_bucket: photos" in output and '"Messages"' in output


def test_the_outbox_shell_example_runs(tmp_path):
    (example,) = blocks(ROOT / "docs/services/sns/outbox.md", "sh")
    # Delivery is asynchronous, so wait for each email before the command that displays it.
    for command, subject in (("show", "Confirmation"), ("list", "Hello")):
        wait = f"until [[ $(levada outbox list) = *{subject}* ]]; do sleep 0.1; done"
        example = example.replace(f"\nlevada outbox {command}", f"\n{wait}\nlevada outbox {command}")
    assert re.search(r"ann@example\.com +Hello", run_example(SHELL_SETUP + example, "sh", tmp_path))


def test_the_lines_of_the_library_for_rust_are_those_of_its_example():
    source = " ".join((ROOT / "clients/rust/examples/orders.rs").read_text().split())
    shown = blocks(ROOT / "docs/guides/rust-client.md", "rust")
    assert len(shown) >= 5
    for block in shown:
        wanted = " ".join(block.replace(ENDPOINT, "endpoint").split())
        assert wanted in source, wanted


@pytest.mark.parametrize(
    ("page", "output"),
    [("eventbridge.md", '"detail":{"total":250}'), ("parameters.md", "orders"), ("pipes.md", "invoice for 1036"), ("scheduler.md", "payment is due")],
)
def test_the_examples_of_a_service_page_print_their_result(page, output, tmp_path):
    assert output in run_example("".join(blocks(ROOT / "docs/services" / page, "sh")), "sh", tmp_path)


def test_the_tracing_example_prints_its_steps(tmp_path):
    (example,) = blocks(ROOT / "docs/guides/troubleshooting-messages.md", "sh")
    assert "accepted: topic shipments" in run_example(SHELL_SETUP + example, "sh", tmp_path)


def test_each_guarantee_names_tests_that_exist():
    page = ROOT / "docs/operations/guarantees.md"
    sections = dict(part.split("\n", 1) for part in page.read_text().split("\n## ")[1:])
    guarantees, tests = (re.findall(r"^\| ([a-z ]+) \| (.+) \|$", sections[name], re.MULTILINE)[1:] for name in ("What Levada guarantees", "Tests"))
    assert guarantees and [area for area, _ in guarantees] == [area for area, _ in tests]
    for area, cell in tests:
        links = re.findall(r"\[`(\w+)`\]\((\S+?)\)", cell)
        assert links, area
        for name, path in links:
            assert f"\ndef {name}(" in (page.parent / path).read_text(), name
