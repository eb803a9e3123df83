"""Records that go through a delivery stream into a bucket which fails: each that is acknowledged must be there once."""

import base64
import itertools
import json
import subprocess
import sys
import threading
import time
from collections import Counter
from pathlib import Path

from support.operate import levada
from support.sqs import ACCESS_KEY, SECRET_KEY, Client, ServiceError, Unknown

BUCKET = Path(__file__).with_name("bucket.py")
NAME = "records"
DESTINATION = {
    "RoleARN": "arn:aws:iam::000000000000:role/any",
    "BucketARN": "arn:aws:s3:::chaos",
    "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 5},
    "ProcessingConfiguration": {"Enabled": True, "Processors": [{"Type": "AppendDelimiterToRecord"}]},
}
PRODUCERS, BATCH, THINK_S = 2, 10, 0.2
CALL_TIMEOUT_S = 10
START_TIMEOUT_S = 60
# Between two attempts to write an object there may be two minutes, which a flush ends.
ARRIVE_TIMEOUT_S = 300
LOOK_EVERY_S = 2


class Deliveries:
    """The bucket and who puts records. Use as a context; `count` judges at the end."""

    def __init__(self, endpoints, address, directory, seed, slowdown=1, objects=None):
        self.objects = objects  # set if Firehose writes to a built-in bucket
        self.think_s = THINK_S * slowdown
        self.endpoints, self.seed, self.address = list(endpoints), seed, address
        self.directory = Path(directory) / "bucket"
        self.directory.mkdir(parents=True, exist_ok=True)
        self.numbers, self.kept = itertools.count(), set()
        self.stopping, self.crashed = threading.Event(), []

    def __enter__(self):
        host, port = self.address
        command = [sys.executable, str(BUCKET), host, str(port), str(self.seed), str(self.directory)]
        self.bucket = subprocess.Popen(command)
        self._create()
        self.threads = [threading.Thread(target=self._put, args=(n,), daemon=True) for n in range(PRODUCERS)]
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        self.bucket.kill()
        self.bucket.wait()

    def _create(self):
        deadline = time.monotonic() + START_TIMEOUT_S
        client = Client(self.endpoints[0], timeout_s=CALL_TIMEOUT_S, service="firehose")
        while True:
            try:
                client.call("CreateDeliveryStream", DeliveryStreamName=NAME, ExtendedS3DestinationConfiguration=DESTINATION)
                return
            except (ServiceError, Unknown) as error:
                if getattr(error, "code", "") == "ResourceInUseException":
                    return
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)

    def _put(self, number):
        try:
            endpoint = self.endpoints[number % len(self.endpoints)]
            client = Client(endpoint, timeout_s=CALL_TIMEOUT_S, service="firehose")
            while not self.stopping.wait(self.think_s):
                self._put_batch(client)
        except Exception as error:  # What no fault explains must end the run.
            self.crashed.append(f"deliveries: {type(error).__name__}: {error}")

    def _put_batch(self, client):
        numbers = [next(self.numbers) for _ in range(BATCH)]
        records = [{"Data": base64.b64encode(json.dumps({"n": n}).encode()).decode()} for n in numbers]
        try:
            answer = client.call("PutRecordBatch", DeliveryStreamName=NAME, Records=records)
        except Unknown:
            return
        except ServiceError as error:
            if error.status < 500 and error.code != "ServiceUnavailableException":
                raise
            return
        taken = zip(numbers, answer["RequestResponses"])
        self.kept.update(n for n, one in taken if "RecordId" in one)

    def found(self):
        """How often each record is in the bucket."""
        bodies = (file.read_text() for file in self.directory.iterdir() if not file.name.endswith(".new"))
        if self.objects:
            bodies = self.objects.delivered()
        return Counter(json.loads(line)["n"] for body in bodies for line in body.splitlines())

    def count(self):
        """Waits until all that was acknowledged is in the bucket, and gives what is wrong and how much there is."""
        self.stopping.set()
        deadline = time.monotonic() + ARRIVE_TIMEOUT_S
        keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        while not self.kept <= (found := self.found()).keys() and time.monotonic() < deadline:
            levada("firehose", "flush", NAME, endpoint=self.endpoints[0], environment=keys, check=False)
            time.sleep(LOOK_EVERY_S)
        wrong = []
        if missing := self.kept - found.keys():
            wrong.append(f"deliveries: {len(missing)} of {len(self.kept)} acknowledged records are not in the bucket")
        if doubled := [n for n, count in found.items() if count > 1]:
            wrong.append(f"deliveries: {len(doubled)} records are in the bucket more than once, such as {doubled[0]}")
        return wrong, len(found)
