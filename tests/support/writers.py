"""Background load for the services that `workload.Load` does not cover: numbered writes, of which each acknowledged one must be found."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

from botocore.exceptions import ClientError, ConnectionError, HTTPClientError

from support.aws import client
from support.dynamodb import everything, lease_table
from support.functions import ROLE
from support.sqs import ACCESS_KEY, SECRET_KEY
from support.store import BUCKET

NAME = "load"
INTERVAL_S = 0.3


class Writer:
    """Writes through each node in turn. Subclasses define `service`, `write(api, number)` and `found(api)`. Use as a context."""

    def __init__(self, endpoints):
        self.clients = [client(self.service, endpoint, ACCESS_KEY, SECRET_KEY) for endpoint in endpoints]
        self.acknowledged = set()
        self.stopping, self.pool = threading.Event(), ThreadPoolExecutor(1)

    def create(self, api):
        """Creates what `write` needs."""

    def __enter__(self):
        self.create(self.clients[0])
        self.running = self.pool.submit(self._run)
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.pool.shutdown()
        self.running.result()

    def _run(self):
        for number, api in enumerate(itertools.cycle(self.clients)):
            if self.stopping.wait(INTERVAL_S):
                return
            try:
                self.write(api, number)
                self.acknowledged.add(number)
            except (ClientError, ConnectionError, HTTPClientError):
                continue

    def missing(self):
        """Acknowledged writes that cannot be read."""
        return self.acknowledged - set(self.found(self.clients[0]))


class Items(Writer):
    service = "dynamodb"

    def create(self, api):
        lease_table(api, NAME, "k")

    def write(self, api, number):
        api.put_item(TableName=NAME, Item={"k": {"S": str(number)}})

    def found(self, api):
        return [int(item["k"]["S"]) for item in everything(api, TableName=NAME)]


class Ciphertexts(Writer):
    service = "kms"

    def create(self, api):
        self.key, self.blobs = api.create_key()["KeyMetadata"]["KeyId"], []

    def write(self, api, number):
        self.blobs.append(api.encrypt(KeyId=self.key, Plaintext=str(number))["CiphertextBlob"])

    def found(self, api):
        return [int(api.decrypt(CiphertextBlob=blob)["Plaintext"]) for blob in self.blobs]


class Users(Writer):
    service = "iam"

    def write(self, api, number):
        api.create_user(UserName=str(number), Path=f"/{NAME}/")

    def found(self, api):
        return map(int, api.get_paginator("list_users").paginate(PathPrefix=f"/{NAME}/").search("Users[].UserName"))


class Datapoints(Writer):
    """Each has a second of its own."""

    service = "cloudwatch"

    def create(self, api):
        self.start = datetime.now(UTC).replace(second=0, microsecond=0) - timedelta(minutes=1)

    def write(self, api, number):
        point = {"MetricName": NAME, "Value": number, "Timestamp": self.start + timedelta(seconds=number), "StorageResolution": 1}
        api.put_metric_data(Namespace=NAME, MetricData=[point])

    def found(self, api):
        query = {"Id": "m", "MetricStat": {"Metric": {"Namespace": NAME, "MetricName": NAME}, "Period": 1, "Stat": "Maximum"}}
        response = api.get_metric_data(MetricDataQueries=[query], StartTime=self.start, EndTime=self.start + timedelta(hours=1))
        return response["MetricDataResults"][0]["Values"]


class DeliveredRecords(Writer):
    service = "firehose"

    def __init__(self, endpoints, store):
        super().__init__(endpoints)
        self.store = store

    def create(self, api):
        destination = {"RoleARN": ROLE, "BucketARN": f"arn:aws:s3:::{BUCKET}", "Prefix": f"{NAME}/"}
        destination["BufferingHints"] = {"SizeInMBs": 1, "IntervalInSeconds": 2}
        api.create_delivery_stream(DeliveryStreamName=NAME, ExtendedS3DestinationConfiguration=destination)

    def write(self, api, number):
        api.put_record(DeliveryStreamName=NAME, Record={"Data": f"{number}\n"})

    def found(self, api):
        numbers = [int(line) for body in self.store.bodies(f"{NAME}/").values() for line in body.split()]
        assert len(numbers) == len(set(numbers)), f"records were delivered twice: {sorted(numbers)}"
        return numbers
