"""Runs one handler with Levada's runtime client and with AWS's."""

import json
import os
from contextlib import contextmanager

from support.backups import small_cluster
from support.boto import client
from support.guarded import fresh
from support.hosted import FunctionHost, deploy
from support.nodes import binary
from support.programs import Program, eventually


@contextmanager
def both_clients(directory, files, runtime, aws_command):
    """Yields a function that returns the two outcomes of an event: a result, or an error's type and message."""
    for name, content in files.items():
        (directory / name).write_text(content)
    with small_cluster() as cluster, FunctionHost(directory, cluster.endpoints):
        api, theirs = client("lambda", cluster.endpoints[0]), fresh()
        ours = deploy(api, files, Runtime=runtime, MemorySize=512)
        command = [binary(), "functions", "run", theirs, "--endpoint", cluster.endpoints[0], "--timeout=30", "--memory=512"]
        environment = {"PATH": os.environ["PATH"], "AWS_EXECUTION_ENV": f"AWS_Lambda_{runtime}", "_HANDLER": "app.handler"}
        supervisor = Program([*command, "--", *aws_command, "app.handler"], directory / "aws.log", cwd=directory, env=environment)

        def outcome(name, event):
            response = api.invoke(FunctionName=name, Payload=json.dumps(event))
            payload = json.load(response["Payload"], parse_float=lambda text: ("number", text), parse_constant=str)
            return (payload["errorType"], payload["errorMessage"]) if "FunctionError" in response else payload

        try:
            eventually(lambda: len(api.list_functions()["Functions"]) == 2)
            yield lambda event: (outcome(ours, event), outcome(theirs, event))
        finally:
            supervisor.kill()
            print(supervisor.log())
