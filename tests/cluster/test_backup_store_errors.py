"""A backup outlasts brief errors of its object store, and the expiry of temporary credentials."""

import itertools
import re
import sys
import time

import pytest
from support.backups import Dataset, restored, small_cluster
from support.operate import levada
from support.store import BUCKET, Store

LOCATION = f"s3://{BUCKET}/errors"
# The access key is its own expiry time.
CREDENTIAL_PROCESS = """
import json, time
expiry = int(time.time()) + 4
expiration = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(expiry))
print(json.dumps({"Version": 1, "AccessKeyId": str(expiry), "SecretAccessKey": "s", "SessionToken": "t", "Expiration": expiration}))
"""


@pytest.fixture(scope="module")
def source():
    with small_cluster() as cluster:
        [node] = cluster.nodes
        yield node, Dataset(node, "queue").add(node, 20)


@pytest.fixture
def store():
    with Store() as store:
        yield store


@pytest.mark.parametrize(
    "status", ["400 RequestTimeout", "409 ConditionalRequestConflict", "409 OperationAborted", "503 SlowDown"]
)
def test_an_upload_is_retried(source, store, status):
    def fail_first_attempts(request):
        if request["REQUEST_METHOD"] == "PUT":
            is_first = next(attempts.setdefault(request["PATH_INFO"], itertools.count())) == 0
            return status if is_first or time.monotonic() < outage_end else None

    (node, queue), attempts = source, {}
    outage_end = time.monotonic() + (8 if status.startswith("503") else 0)
    store.door, store.sends_error_codes = fail_first_attempts, True
    levada("backup", LOCATION, "--incremental", endpoint=node.endpoint, environment=store.environment)
    with restored(LOCATION, environment=store.environment) as copy:
        queue.check(copy)


def test_a_wrong_region_ends_a_continuous_backup(source, store):
    store.door, store.sends_error_codes = lambda _: "301 PermanentRedirect", True
    done = levada("backup", LOCATION, "--continuous", endpoint=source[0].endpoint, environment=store.environment, check=False)
    assert done.returncode == 1 and "region" in done.stderr.lower()


def test_temporary_credentials_are_refreshed(source, store, tmp_path):
    def check_expiry(request):
        expiry = int(re.search(r"Credential=(\d+)", request["HTTP_AUTHORIZATION"])[1])
        return "400 ExpiredToken" if expiry < time.time() else time.sleep(0.8)

    (tmp_path / "keys.py").write_text(CREDENTIAL_PROCESS)
    (tmp_path / "config").write_text(f"[default]\ncredential_process = {sys.executable} {tmp_path / 'keys.py'}\n")
    environment = store.keys("", "") | {"AWS_CONFIG_FILE": str(tmp_path / "config")}
    store.door, store.sends_error_codes = check_expiry, True
    levada("backup", LOCATION, endpoint=source[0].endpoint, environment=environment)
    with restored(LOCATION, environment=environment) as copy:
        source[1].check(copy)
