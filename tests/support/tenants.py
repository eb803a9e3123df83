"""Accounts on a cluster that enforces authentication: one that is tested, and one that must stay unaffected."""

import contextlib
import itertools
import json
import multiprocessing
import os
import secrets
import time

from botocore.exceptions import ClientError
from support.functions import Running
from support.guarded import KEYS, may, policy
from support.keys import client
from support.operate import eventually, levada
from support.routes import Function, Pipe, Site, each

SERVICES = [f"{name}.amazonaws.com" for name in ("events", "firehose", "lambda", "logs", "pipes", "scheduler", "sns")]
SEND_INTERVAL_S = 0.02
CALLER = """
import json, uuid, boto3
call = boto3.client({service!r}, endpoint_url={endpoint!r}).{method}
def handler(event, context):
    if event == "ping":
        return "pong"
    call(**json.loads({request!r}.replace("UNIQUE", uuid.uuid4().hex)))
"""
_accounts = itertools.count(800_000_000_000)


class Account(Site):
    """A new account with a role. Closing it deletes its resources."""

    def __init__(self, cluster, server, directory):
        super().__init__(cluster.nodes[0], server)
        self.cluster, self.nodes, self.directory, self.account = cluster, cluster.nodes, directory, str(next(_accounts))
        key = json.loads(self.operate("auth", "root-key", "--account", self.account, "--json"))
        self.key, self.functions = (key["access_key_id"], key["secret_access_key"]), contextlib.ExitStack()
        self.create_role(team="blocked")

    def operate(self, *words):
        return levada(*words, endpoint=self.node.endpoint, environment=KEYS).stdout

    def create_role(self, team):
        trust = policy({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": SERVICES}})
        iam, tags = self.client("iam"), [{"Key": "team", "Value": team}]
        self.role = iam.create_role(RoleName="app", Path="/routes/", AssumeRolePolicyDocument=trust, Tags=tags)["Role"]["Arn"]
        self.restrict_role()

    def restrict_role(self, *statements):
        self.client("iam").put_role_policy(RoleName="app", PolicyName="all", PolicyDocument=policy(may("*"), *statements))

    def delete_role(self):
        self.client("iam").delete_role_policy(RoleName="app", PolicyName="all")
        self.client("iam").delete_role(RoleName="app")

    def limit(self, quota, value):
        self.operate("quotas", "set", self.account, f"--{quota.replace('_', '-')}={value}")

    def stored_bytes(self):
        return json.loads(self.operate("quotas", "show", self.account, "--json"))["accounts"][0]["quotas"]["stored_bytes"]["usage"]

    def doctor(self, node=-1):
        """The findings about this account's resources. Collecting them brings the node's catalog up to date."""
        keys = {"AWS_ACCESS_KEY_ID": self.key[0], "AWS_SECRET_ACCESS_KEY": self.key[1]}
        output = levada("doctor", "--json", endpoint=self.nodes[node].endpoint, environment=keys, check=False).stdout
        return [finding for finding in json.loads(output)["findings"] if finding["area"] == "resources"]

    def problems(self):
        return [finding["text"] for finding in self.doctor() if finding["severity"] == "problem"]

    def catch_up(self):
        each(range(len(self.nodes)), self.doctor)

    def run(self, function, service, method, **request):
        """Serves a function with code that makes one request, in which `UNIQUE` is replaced.

        Call it before you create a mapping, which would otherwise send its first batch to the server.
        """
        source = CALLER.format(service=service, endpoint=self.node.endpoint, method=method, request=json.dumps(request))
        options = ["--memory", "512", "--timeout", str(self.timeout_s), "--no-cloudwatch-logs"]
        running = Running(self.directory / function.name, self.node.endpoint, function.name, *options, key=self.key, source=source)
        self.functions.enter_context(running).wait_registered()
        # Until the function's process has started, the server gets its invocations.
        eventually(lambda: b"pong" in function.api.invoke(FunctionName=function.name, Payload='"ping"')["Payload"].read(), said=running.log)

    def close(self):
        def close(resource):
            # A failed test can have deleted it.
            with contextlib.suppress(ClientError):
                resource.close()

        self.operate("quotas", "unset", self.account)
        self.functions.close()
        each(self.resources, close)


class Bystander:
    """Sends to a queue through every node, while a pipe delivers the messages to a function."""

    def __init__(self, account):
        self.account, self.pipe, self.function = account, Pipe(account), Function(account)
        self.pipe.connect(self.function)

    def send_until(self, stop, clients, path):
        with path.open("w", buffering=1) as log:
            for sqs in itertools.cycle(clients):
                if stop.wait(SEND_INTERVAL_S):
                    os._exit(0)
                token, started = f"token-{secrets.token_hex(8)}", time.monotonic()
                sqs.send_message(QueueUrl=self.pipe.source.url, MessageBody=token)
                log.write(f"{token} {time.monotonic() - started}\n")

    @contextlib.contextmanager
    def sending(self, path):
        """The sender has its own process, so that the test's threads do not delay it. It ends at its first error."""
        context, clients = multiprocessing.get_context("fork"), [client(node, "sqs", self.account.key) for node in self.account.nodes]
        self.path, stop = path, context.Event()
        self.path.touch()
        self.process = context.Process(target=self.send_until, args=(stop, clients, path))
        self.process.start()
        try:
            yield
        finally:
            stop.set()
            self.process.join()
        assert self.process.exitcode == 0, "a send of the other account failed"

    def sent(self):
        """The token and the duration of each acknowledged send."""
        lines = self.path.read_text().split("\n")[:-1]
        return [(token, float(seconds)) for token, seconds in map(str.split, lines)]

    def missing(self, sent):
        return {token for token, _ in sent}.difference(self.function.payloads())
