"""Function hosts, and helpers that deploy and invoke uploaded functions."""

import contextlib
import io
import json
import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from support.functions import wanted
from support.guarded import fresh, policy
from support.nodes import binary
from support.programs import Program

# The suite's Python has boto3.
PATH = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
RUN_FUNCTIONS = {"LEVADA_RUN_FUNCTIONS": "true", "LEVADA_DOWNLOAD_SDKS": "false", "PATH": PATH}


class FunctionHost(Program):
    """`levada functions host`, as a context manager."""

    def __init__(self, directory, endpoints, *options, key=("any", "any"), downloads=False, **variables):
        command = [binary(), "functions", "host", "--cache", directory / "cache", *options]
        command += [f"--endpoint={endpoint}" for endpoint in endpoints] + ([] if downloads else ["--no-download"])
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "LEVADA_"))}
        environment |= {"AWS_ACCESS_KEY_ID": key[0], "AWS_SECRET_ACCESS_KEY": key[1], "PATH": PATH} | variables
        super().__init__(command, directory / f"{fresh()}.log", env=environment)

    def __enter__(self):
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.says("hosting the functions")
            on_failure.pop_all()
        return self

    def __exit__(self, *_):
        self.kill()
        print(self.log()[-4000:])


def zipped(files, compression=zipfile.ZIP_STORED):
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", compression, compresslevel=1) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return buffer.getvalue()


def returning(expression, imports="os"):
    """The files of a Python function."""
    return {"app.py": f"import {imports}\ndef handler(event, context):\n    return {expression}\n"}


def deploy(functions, files, name=None, **settings):
    settings = {"Code": {"ZipFile": zipped(files)}, "Timeout": 30} | settings
    return functions.create_function(**wanted(name or fresh(), **settings))["FunctionName"]


def invoke(functions, name, event=None, fails=False, **options):
    response = functions.invoke(FunctionName=name, Payload=json.dumps(event), **options)
    payload = json.load(response["Payload"])
    assert ("FunctionError" in response) == fails, payload
    return payload


def log_messages(logs, group):
    with contextlib.suppress(logs.exceptions.ResourceNotFoundException):
        return list(logs.get_paginator("filter_log_events").paginate(logGroupName=group).search("events[].message"))
    return []


def execution_role(iam, *managed_policies, service="lambda.amazonaws.com"):
    trust = policy({"Effect": "Allow", "Principal": {"Service": service}, "Action": "sts:AssumeRole"})
    role = iam.create_role(RoleName=fresh(), AssumeRolePolicyDocument=trust)["Role"]
    for name in managed_policies:
        iam.attach_role_policy(RoleName=role["RoleName"], PolicyArn=f"arn:aws:iam::aws:policy/{name}")
    return role["Arn"]


def require_sandbox():
    """Skips a test on a machine that forbids user namespaces."""
    probe = subprocess.run("bwrap --unshare-user --unshare-pid --ro-bind / / --proc /proc true".split(), capture_output=True, text=True)
    if probe.returncode:
        pytest.skip(f"bubblewrap does not work here: {probe.stderr}")
