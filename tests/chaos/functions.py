"""A function fed by a queue, a stream and asynchronous invocations. It must handle every acknowledged record."""

import base64
import http.client
import itertools
import json
import os
import subprocess
import sys
import threading
import time
from pathlib import Path

from support.nodes import Patience, binary
from support.sqs import ACCESS_KEY, REGION, SECRET_KEY, Client, ServiceError, Unknown, sign

from chaos.world import DIES_WITH_US

HANDLER = Path(__file__).with_name("handler.py")
SOURCES = ("queue", "stream", "event", "failing-event")
THINK_S = 0.1
CALL_TIMEOUT_S = 10
START_TIMEOUT_S = 60
ARRIVE_TIMEOUT_S = 300


def call_lambda(endpoint, method, path, document, headers=None, service="lambda"):
    """One signed request, without retries."""
    host, body = endpoint.removeprefix("http://"), json.dumps(document).encode()
    connection = http.client.HTTPConnection(host, timeout=CALL_TIMEOUT_S)
    try:
        connection.request(method, path, body, sign(method, path, "", {"Host": host, **(headers or {})}, body, service=service))
        response = connection.getresponse()
        text = response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        raise Unknown(repr(error)) from error
    finally:
        connection.close()
    if response.status >= 300:
        raise ServiceError(response.status, response.headers.get("x-amzn-ErrorType"), text)


class Functions:
    """The function's supervisor and one producer per node. Use as a context; `count` judges at the end."""

    name = "handled"

    def __init__(self, endpoints, directory, slowdown=1):
        self.think_s = THINK_S * slowdown
        self.endpoints, self.directory = list(endpoints), Path(directory)
        self.handled = self.directory / self.name
        self.worker_options = ["--concurrency=2", *(f"--endpoint={endpoint}" for endpoint in self.endpoints)]
        self.numbers, self.acknowledged = itertools.count(), set()
        self.stopping, self.crashed = threading.Event(), []
        self.threads = [threading.Thread(target=self._produce, args=(each,), daemon=True) for each in self.endpoints]

    def __enter__(self):
        self.handled.touch()
        queue_arn = f"arn:aws:sqs:{REGION}:000000000000:{self.name}"
        stream_arn = f"arn:aws:kinesis:{REGION}:000000000000:stream/{self.name}"
        self.queue_url = Client(self.endpoints[0]).call("CreateQueue", QueueName=self.name)["QueueUrl"]
        Client(self.endpoints[0], service="kinesis").call("CreateStream", StreamName=self.name, ShardCount=2)
        self.start_worker()
        self._configure("PUT", f"/2015-03-31/functions/{self.name}/configuration", DeadLetterConfig={"TargetArn": queue_arn})
        self._configure("PUT", f"/2019-09-25/functions/{self.name}/event-invoke-config", MaximumRetryAttempts=0)
        mappings = "/2015-03-31/event-source-mappings"
        self._configure("POST", mappings, FunctionName=self.name, EventSourceArn=queue_arn)
        self._configure("POST", mappings, FunctionName=self.name, EventSourceArn=stream_arn, StartingPosition="TRIM_HORIZON")
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._stop_producers()
        self.kill_worker()

    def start_worker(self):
        command = [*DIES_WITH_US, str(binary()), "functions", *self._worker_arguments()]
        keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_REGION": REGION}
        with open(self.directory / f"{self.name}.log", "ab") as log:
            self.worker = subprocess.Popen(command, env=os.environ | keys, stdout=log, stderr=log)

    def kill_worker(self):
        self.worker.kill()
        self.worker.wait()

    def _worker_arguments(self):
        return ["run", self.name, *self.worker_options, "--", sys.executable, str(HANDLER), str(self.handled)]

    def _payload(self, source):
        return {"id": f"{source}-{next(self.numbers)}", "fail": source == "failing-event"}

    def _stop_producers(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def _configure(self, method, path, **document):
        """Retries until the supervisor has created the function."""
        patience = Patience(START_TIMEOUT_S)
        while True:
            try:
                return call_lambda(self.endpoints[0], method, path, document)
            except ServiceError:
                if patience.is_over():
                    raise
                time.sleep(THINK_S)

    def _produce(self, endpoint):
        sqs, kinesis = Client(endpoint), Client(endpoint, service="kinesis")
        for source in itertools.cycle(SOURCES):
            if self.stopping.wait(self.think_s):
                return
            payload = self._payload(source)
            try:
                if source == "queue":
                    sqs.call("SendMessage", QueueUrl=self.queue_url, MessageBody=json.dumps(payload))
                elif source == "stream":
                    data = base64.b64encode(json.dumps(payload).encode()).decode()
                    kinesis.call("PutRecord", StreamName=self.name, PartitionKey=payload["id"], Data=data)
                else:
                    path = f"/2015-03-31/functions/{self.name}/invocations"
                    call_lambda(endpoint, "POST", path, payload, {"X-Amz-Invocation-Type": "Event"})
                self.acknowledged.add(payload["id"])
            except (ServiceError, Unknown):
                continue
            except Exception as error:  # An error that no fault explains ends the run.
                self.crashed.append(f"functions: {type(error).__name__}: {error}")
                return

    def count(self):
        """Waits until every acknowledged record was handled. Returns the violations and the number of records handled."""
        self._stop_producers()
        patience = Patience(ARRIVE_TIMEOUT_S)
        while not self.acknowledged <= (found := set(self.handled.read_text().split())) and not patience.is_over():
            time.sleep(1)
        wrong = []
        if missing := sorted(self.acknowledged - found):
            wrong.append(f"functions: {len(missing)} acknowledged records were not handled, such as {missing[:5]}")
        if idle := set(SOURCES) - {name.rpartition("-")[0] for name in self.acknowledged}:
            wrong.append(f"functions: nothing was acknowledged for {sorted(idle)}")
        return wrong, len(found)
