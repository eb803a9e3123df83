"""Applications when Flink or the store fails. A stand-in injects the failures; tests/apps/analytics runs a real Flink."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from support.aws import client, eventually
from support.guarded import ROLE, denied
from support.nodes import Cluster

CHECKPOINT, SAVEPOINT = "file:/checkpoints/job/chk-7", "file:/savepoints/savepoint-1"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, document = self.server.respond(self.path, body)
        encoded = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(encoded)))
        self.end_headers()
        self.wfile.write(encoded)

    do_POST = do_DELETE = do_GET

    def log_message(self, *_):
        pass


class StandIn(ThreadingHTTPServer):
    """The REST API of a highly available Flink, and a bucket named code. Each path in `unavailable` returns 503 once."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.jobs, self.restored, self.unavailable = {}, [], set()

    def respond(self, path, body):
        if path in self.unavailable:
            self.unavailable.remove(path)
            return 503, {"errors": ["Service temporarily unavailable due to an ongoing leader election."]}
        match path.split("/")[1:]:
            case ["code", "app" | "next"]:
                return 200, "${hunter2}"
            case ["jobmanager", "config"]:
                return 200, [{"key": "high-availability.type", "value": "zookeeper"}]
            case ["jars", _]:
                return 200, {"filename": "app.jar"}
            case ["jars", _, "run"]:
                run = json.loads(body)
                self.jobs[run["jobId"]] = "RUNNING"
                self.restored.append(run["savepointPath"])
                return 200, {"jobid": run["jobId"]}
            case ["jobs", job] if job in self.jobs:
                return 200, {"jid": job, "name": "app", "state": self.jobs[job], "start-time": 0}
            case ["jobs", job, "checkpoints"] if job in self.jobs:
                return 200, {"latest": {"completed": {"id": 7, "external_path": CHECKPOINT}}}
            case ["jobs", job, "stop"] if job in self.jobs:
                self.jobs[job] = "FINISHED"
                return 202, {"request-id": json.loads(body)["triggerId"]}
            case ["jobs", job, "savepoints", _] if self.jobs.get(job) == "FINISHED":
                return 200, {"status": {"id": "COMPLETED"}, "operation": {"location": SAVEPOINT}}
        return 404, {"errors": ["Not found"]}


@pytest.fixture
def flink():
    with StandIn() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def analytics(flink):
    cluster, url = Cluster(1), f"http://127.0.0.1:{flink.server_port}"
    (node,) = cluster.nodes
    node.environment |= dict.fromkeys(["LEVADA_FLINK_REST", "LEVADA_FLINK_SQL_GATEWAY", "LEVADA_S3_ENDPOINT"], url)
    node.environment |= dict.fromkeys(["LEVADA_S3_ACCESS_KEY", "LEVADA_S3_SECRET_KEY"], "any")
    with cluster:
        yield client("kinesisanalyticsv2", node.endpoint)


def status(analytics, name="app"):
    return analytics.describe_application(ApplicationName=name)["ApplicationDetail"]["ApplicationStatus"]


def settled(analytics, name="app"):
    eventually(lambda: status(analytics, name) in ("READY", "RUNNING"), 90)
    return status(analytics, name)


def start(analytics, name="app", kind="ZIPFILE", key="app", **run):
    content = {"S3ContentLocation": {"BucketARN": "arn:aws:s3:::code", "FileKey": key}}
    code = {"ApplicationCodeConfiguration": {"CodeContentType": kind, "CodeContent": content}}
    analytics.create_application(
        ApplicationName=name, RuntimeEnvironment="FLINK-1_20", ServiceExecutionRole=ROLE, ApplicationConfiguration=code
    )
    operation = analytics.start_application(ApplicationName=name, RunConfiguration=run)["OperationId"]
    settled(analytics, name)
    return str(analytics.describe_application_operation(ApplicationName=name, OperationId=operation))


@pytest.mark.parametrize("path", ["/jars/upload", "/code/app"])
def test_an_update_retries_after_a_503(analytics, flink, path):
    start(analytics)
    flink.unavailable.add(path)
    analytics.update_application(ApplicationName="app", CurrentApplicationVersionId=1)
    assert (settled(analytics), flink.restored, flink.unavailable) == ("RUNNING", [None, SAVEPOINT], set())


def test_an_update_of_the_key_keeps_the_bucket_and_the_state(analytics, flink):
    start(analytics, ApplicationRestoreConfiguration={"ApplicationRestoreType": "SKIP_RESTORE_FROM_SNAPSHOT"})
    code = {"CodeContentUpdate": {"S3ContentLocationUpdate": {"FileKeyUpdate": "next"}}}
    update = {"ApplicationCodeConfigurationUpdate": code}
    analytics.update_application(ApplicationName="app", CurrentApplicationVersionId=1, ApplicationConfigurationUpdate=update)
    assert (settled(analytics), flink.restored) == ("RUNNING", [None, SAVEPOINT])


def test_a_failed_job_resumes_from_its_checkpoint_until_there_is_a_newer_snapshot(analytics, flink):
    start(analytics)
    flink.jobs = dict.fromkeys(flink.jobs, "FAILED")
    eventually(lambda: status(analytics) == "READY", 60)
    for call in (analytics.start_application, analytics.stop_application, analytics.start_application):
        call(ApplicationName="app")
        settled(analytics)
    assert flink.restored == [None, CHECKPOINT, SAVEPOINT]


def test_jobs_that_a_highly_available_flink_lost_are_restarted_or_stopped(analytics, flink):
    start(analytics, "running")
    start(analytics, "stopped")
    flink.jobs = {}
    analytics.stop_application(ApplicationName="stopped")
    assert settled(analytics, "stopped") == "READY"
    analytics.start_application(ApplicationName="stopped")
    eventually(lambda: flink.restored == [None, None, CHECKPOINT, CHECKPOINT], 60)


def test_permanent_errors_fail_the_start_without_quoting_the_object(analytics):
    assert "FAILED" in start(analytics, "missing", key="missing")
    operation = start(analytics, kind="PLAINTEXT")
    assert "does not match any application property" in operation and "hunter2" not in operation


def test_code_in_a_built_in_bucket(flink):
    cluster = Cluster(1)
    (node,) = cluster.nodes
    node.environment["LEVADA_FLINK_REST"] = f"http://127.0.0.1:{flink.server_port}"
    with cluster:
        analytics, s3 = client("kinesisanalyticsv2", node.endpoint), client("s3", node.endpoint)
        s3.create_bucket(Bucket="code")
        s3.put_object(Bucket="code", Key="app", Body=b"PK")
        start(analytics)
        assert status(analytics) == "RUNNING"
        assert "s3://code/missing: NoSuchKey" in start(analytics, "other", key="missing")
        with denied("s3:GetObject"):
            start(client("kinesisanalyticsv2", node.endpoint, "444455556666"))
