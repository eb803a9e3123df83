"""Every kind of delivery source and target, behind interfaces that let a test connect any pair of them."""

import base64
import contextlib
import functools
import gzip
import itertools
import json
import re
import secrets
import time
from concurrent.futures import ThreadPoolExecutor

from botocore.exceptions import ClientError
from support import boto
from support.endpoints import HttpEndpoint, follow
from support.functions import wanted
from support.guarded import ACCOUNT, ROLE, fresh, may, may_not, policy
from support.keys import ROOT
from support.kinesis import iterator, wait_active
from support.operate import eventually
from support.pipes import api_destination, create_pipe, item, schedule, streamed_table
from support.remotes import remote_arn

NO_BUFFERING = {"IntervalInSeconds": 0, "SizeInMBs": 1}
_numbers = itertools.count()


def each(items, step):
    with ThreadPoolExecutor(6) as pool:
        return list(pool.map(step, items))


def tokens_in(data):
    """The test records in a payload, which may be compressed or contain base64."""
    data = data.encode() if isinstance(data, str) else data
    if data.startswith(b"\x1f\x8b"):
        data = gzip.decompress(data)
    found = {token.decode() for token in re.findall(rb"token-[0-9a-f]{16}", data)}
    return found.union(*(tokens_in(base64.b64decode(text)) for text in re.findall(rb'"data": ?"([^"]+)"', data)))


class Server(HttpEndpoint):
    """Runs the functions and the HTTP endpoints, and responds with the status that is set for each."""

    def __init__(self):
        super().__init__(self.respond)
        self.server.socket.listen(1024)
        self.statuses, self.accepted = {}, {}

    def respond(self, request):
        name = re.search(r"n-[0-9a-f]{12}", request.path)[0]
        if request.kind == "SubscriptionConfirmation":
            follow(request.document["SubscribeURL"])
        if (status := self.statuses[name]) == 200:
            self.accepted.setdefault(name, []).extend(tokens_in(request.body))
        # The base class retains every request.
        request.body = ""
        body = {"requestId": request.headers.get("X-Amz-Firehose-Request-Id"), "timestamp": 1}
        return status, json.dumps(body), {"Content-Type": "application/json"}


class Site:
    """One account's clients of one node, the server, and the site of the remote endpoint."""

    account, key, role = ACCOUNT, ROOT, ROLE
    # The timeout of functions, and the visibility timeout of source queues.
    timeout_s = 3

    def __init__(self, node, server, remote=None):
        self.node, self.server, self.remote, self.resources = node, server, remote, []
        self.client = functools.cache(lambda service: boto.client(service, node.endpoint, *self.key, retries={"total_max_attempts": 3}))


class Resource:
    """A target implements `payloads`, and `set_policy` if its policy can deny. A source implements `connect` and `send`."""

    service, prefix, action = "", "", ""

    def __init__(self, site):
        self.site, self.name, self.seen = site, fresh(), set()
        self.arn = f"arn:aws:{self.service}:us-east-1:{site.account}:{self.prefix}{self.name}"
        self.create()
        site.resources.append(self)

    @property
    def api(self):
        return self.site.client(self.service)

    def deny(self, is_denied, **members):
        statement = may_not if is_denied else may
        self.set_policy(policy(statement(self.action, on=self.policy_resource(), Sid="test", Principal={"AWS": "*"}, **members)))

    def fail(self, is_failing):
        """Deletes the resource, or creates it again."""
        self.delete() if is_failing else self.create()

    def close(self):
        """Deletes the resource with its routes and data."""
        self.delete()

    def route_name(self):
        return f"{self.name}-{next(_numbers)}"

    def policy_resource(self):
        return self.arn

    def received(self):
        self.seen = self.seen.union(*map(tokens_in, self.payloads()))
        return self.seen

    def produce(self, padding=""):
        token = f"token-{secrets.token_hex(8)}"
        self.send(token + padding)
        return token


class Queue(Resource):
    service, action = "sqs", "sqs:SendMessage"

    def create(self):
        self.url = self.api.create_queue(QueueName=self.name)["QueueUrl"]

    def delete(self):
        self.api.delete_queue(QueueUrl=self.url)

    def set_policy(self, text):
        self.api.set_queue_attributes(QueueUrl=self.url, Attributes={"Policy": text})

    def payloads(self):
        # The timeout outlasts the test, so a message that is hidden behind an empty response fails it.
        response = self.api.receive_message(QueueUrl=self.url, MaxNumberOfMessages=10, VisibilityTimeout=600)
        return [message["Body"] for message in response.get("Messages", [])]

    def connect(self, target):
        self.action = "sqs:ReceiveMessage"
        self.shorten_timeout()
        target.map(self)

    def shorten_timeout(self):
        self.api.set_queue_attributes(QueueUrl=self.url, Attributes={"VisibilityTimeout": str(self.site.timeout_s)})

    def send(self, text):
        self.api.send_message(QueueUrl=self.url, MessageBody=text)


class Topic(Resource):
    service, action = "sns", "sns:Publish"

    def create(self):
        # A waiting record must not arrive before the subscription exists.
        self.queue = Queue(self.site)
        self.api.create_topic(Name=self.name, Attributes={"Policy": policy(may_not(self.action, on=self.arn, Principal="*"))})
        self.connect(self.queue)
        self.deny(False)

    def delete(self):
        self.api.delete_topic(TopicArn=self.arn)

    def set_policy(self, text):
        self.api.set_topic_attributes(TopicArn=self.arn, AttributeName="Policy", AttributeValue=text)

    def payloads(self):
        return self.queue.payloads()

    def connect(self, target):
        retries = json.dumps({"healthyRetryPolicy": {"minDelayTarget": 2, "maxDelayTarget": 2, "numRetries": 100}})
        attributes = {"firehose": {"SubscriptionRoleArn": self.site.role}, "http": {"DeliveryPolicy": retries}}.get(target.service, {})
        self.api.subscribe(TopicArn=self.arn, Protocol=target.service, Endpoint=target.arn, Attributes=attributes)
        eventually(lambda: self.api.get_topic_attributes(TopicArn=self.arn)["Attributes"]["SubscriptionsPending"] == "0")

    def send(self, text):
        self.api.publish(TopicArn=self.arn, Message=text)


class Stream(Resource):
    service, prefix, action = "kinesis", "stream/", "kinesis:PutRecord"

    def create(self):
        self.api.create_stream(StreamName=self.name, ShardCount=1)
        wait_active(self.api, self.name)
        self.iterator = None

    def delete(self):
        self.api.delete_stream(StreamName=self.name)
        eventually(lambda: self.name not in self.api.list_streams(ExclusiveStartStreamName=self.name[:-1], Limit=1)["StreamNames"])

    def set_policy(self, text):
        self.api.put_resource_policy(ResourceARN=self.arn, Policy=text.replace('"*"', f'"{self.site.account}"'))

    def saturate(self):
        """Uses up the shard's write capacity for the moment."""
        self.api.put_records(StreamName=self.name, Records=[{"PartitionKey": "k", "Data": b"x" * 20_000}] * 60)

    def payloads(self):
        with contextlib.suppress(self.api.exceptions.ProvisionedThroughputExceededException):
            response = self.api.get_records(ShardIterator=self.iterator or iterator(self.api, self.name))
            self.iterator = response["NextShardIterator"]
            return [record["Data"] for record in response["Records"]]
        return []

    def connect(self, target):
        self.action = "kinesis:GetRecords"
        target.map(self, StartingPosition="TRIM_HORIZON")

    def send(self, text):
        self.api.put_record(StreamName=self.name, PartitionKey="k", Data=text)


class Bucket(Resource):
    service, action = "s3", "s3:PutObject"

    def create(self):
        self.arn = f"arn:aws:s3:::{self.name}"
        self.api.create_bucket(Bucket=self.name)

    def delete(self):
        self.api.delete_bucket(Bucket=self.name)

    def policy_resource(self):
        return f"{self.arn}/*"

    def set_policy(self, text):
        self.api.delete_public_access_block(Bucket=self.name)
        self.api.put_bucket_policy(Bucket=self.name, Policy=text)

    def keys(self):
        return [entry["Key"] for entry in self.api.list_objects_v2(Bucket=self.name).get("Contents", [])]

    def payloads(self):
        return [self.api.get_object(Bucket=self.name, Key=key)["Body"].read() for key in self.keys()]

    def close(self):
        for key in self.keys():
            self.api.delete_object(Bucket=self.name, Key=key)
        self.delete()

    def connect(self, target):
        kind = {"sqs": "Queue", "sns": "Topic", "lambda": "LambdaFunction"}.get(target.service)
        rules = {f"{kind}Configurations": [{f"{kind}Arn": target.arn, "Events": ["s3:ObjectCreated:*"]}]}
        self.api.put_bucket_notification_configuration(
            Bucket=self.name, NotificationConfiguration=rules if kind else {"EventBridgeConfiguration": {}}
        )

    def send(self, text):
        self.api.put_object(Bucket=self.name, Key=text, Body=b"data")


class DeliveryStream(Resource):
    service, prefix = "firehose", "deliverystream/"

    def create(self, target=None):
        self.bucket = target if isinstance(target, Bucket) else Bucket(self.site)
        bucket = {"RoleARN": self.site.role, "BucketARN": self.bucket.arn, "BufferingHints": NO_BUFFERING}
        destination = {"ExtendedS3DestinationConfiguration": bucket}
        if isinstance(target, Endpoint):
            endpoint = {"EndpointConfiguration": {"Url": target.arn}, "BufferingHints": NO_BUFFERING, "S3Configuration": bucket}
            destination = {"HttpEndpointDestinationConfiguration": endpoint}
        self.api.create_delivery_stream(DeliveryStreamName=self.name, **destination)

    def delete(self):
        self.api.delete_delivery_stream(DeliveryStreamName=self.name)

    def payloads(self):
        return self.bucket.payloads()

    def connect(self, target):
        self.delete()
        self.create(target)

    def send(self, text):
        self.api.put_record(DeliveryStreamName=self.name, Record={"Data": text})


class StreamDelivery(Resource):
    """Delivery streams that read one Kinesis stream."""

    service = "firehose"

    def create(self):
        self.source, self.names = Stream(self.site), []

    def close(self):
        each(self.names, lambda name: self.api.delete_delivery_stream(DeliveryStreamName=name))

    def connect(self, target):
        self.names.append(name := self.route_name())
        self.api.create_delivery_stream(
            DeliveryStreamName=name,
            DeliveryStreamType="KinesisStreamAsSource",
            KinesisStreamSourceConfiguration={"KinesisStreamARN": self.source.arn, "RoleARN": self.site.role},
            ExtendedS3DestinationConfiguration={"RoleARN": self.site.role, "BucketARN": target.arn, "BufferingHints": NO_BUFFERING},
        )

    def send(self, text):
        self.source.send(text)


class Served(Resource):
    def fail(self, is_failing):
        self.respond(503 if is_failing else 200)

    def respond(self, status):
        self.site.server.statuses[self.name] = status

    def payloads(self):
        return list(self.site.server.accepted.get(self.name, []))


class Endpoint(Served):
    service = "http"

    def create(self):
        self.arn = f"{self.site.server.url}/{self.name}"
        self.respond(200)

    def delete(self):
        self.respond(404)

    def set_policy(self, text):
        self.respond(403 if "Deny" in text else 200)


class ApiDestination(Endpoint):
    service = "events"

    def create(self):
        if ":api-destination/" not in self.arn:
            self.arn = api_destination(self.api, f"{self.site.server.url}/{self.name}", name=self.name)
        self.respond(200)


class Function(Served):
    service, prefix = "lambda", "function:"

    def create(self):
        self.respond(200)
        self.mappings = []
        self.api.create_function(**wanted(self.name, Role=self.site.role, Timeout=self.site.timeout_s))

    def map(self, source, **settings):
        self.mappings.append(self.api.create_event_source_mapping(FunctionName=self.name, EventSourceArn=source.arn, **settings)["UUID"])

    def delete(self):
        self.api.delete_function(FunctionName=self.name)
        self.respond(404)

    def close(self):
        for mapping in self.mappings:
            self.api.delete_event_source_mapping(UUID=mapping)
        self.delete()

    def connect(self, target):
        self.respond(500)
        destinations = {"OnFailure": {"Destination": target.arn}}
        self.api.put_function_event_invoke_config(FunctionName=self.name, MaximumRetryAttempts=0, DestinationConfig=destinations)

    def send(self, text):
        self.api.invoke(FunctionName=self.name, InvocationType="Event", Payload=json.dumps(text))


class Bus(Resource):
    service, prefix, action = "events", "event-bus/", "events:PutEvents"

    def create(self):
        self.api.create_event_bus(Name=self.name)
        self.observe()

    def observe(self):
        self.queue = Queue(self.site)
        self.api.put_rule(Name="all", EventBusName=self.name, EventPattern=json.dumps({"account": [self.site.account]}))
        self.api.put_targets(Rule="all", EventBusName=self.name, Targets=[{"Id": "1", "Arn": self.queue.arn}])

    def delete(self):
        self.api.remove_targets(Rule="all", EventBusName=self.name, Ids=["1"])
        self.api.delete_rule(Name="all", EventBusName=self.name)
        self.api.delete_event_bus(Name=self.name)

    def set_policy(self, text):
        self.api.put_permission(EventBusName=self.name, Policy=text)

    def payloads(self):
        return self.queue.payloads()


class DefaultBus(Bus):
    def create(self):
        self.name, self.arn = "default", self.arn.replace(self.name, "default")
        self.observe()


class LogGroup(Resource):
    service, prefix, action = "logs", "log-group:", "logs:PutLogEvents"

    def create(self):
        self.api.create_log_group(logGroupName=self.name)

    def delete(self):
        self.api.delete_log_group(logGroupName=self.name)

    def policy_resource(self):
        return f"{self.arn}:*"

    def set_policy(self, text):
        self.api.put_resource_policy(policyName=self.name, policyDocument=text)

    def payloads(self):
        return [event["message"] for event in self.api.filter_log_events(logGroupName=self.name)["events"]]

    def connect(self, target):
        self.api.create_log_stream(logGroupName=self.name, logStreamName="s")
        role = {} if target.service == "lambda" else {"roleArn": self.site.role}
        self.api.put_subscription_filter(logGroupName=self.name, filterName="f", filterPattern="", destinationArn=target.arn, **role)
        # The control message must not be lost with a deleted delivery stream.
        eventually(lambda: target.service != "firehose" or target.payloads())

    def send(self, text):
        self.api.put_log_events(logGroupName=self.name, logStreamName="s", logEvents=[{"timestamp": int(time.time() * 1000), "message": text}])


class Rule(Resource):
    service = "events"

    def create(self):
        self.api.create_event_bus(Name=self.name)
        self.arn, self.names = f"arn:aws:events:us-east-1:{self.site.account}:event-bus/{self.name}", []

    def close(self):
        def delete(name):
            self.api.remove_targets(Rule=name, EventBusName=self.name, Ids=["1"])
            self.api.delete_rule(Name=name, EventBusName=self.name)

        each(self.names, delete)

    def connect(self, target, has_role=False):
        self.names.append(name := self.route_name())
        role = {"RoleArn": self.site.role} if has_role or isinstance(target, ApiDestination) else {}
        self.api.put_rule(Name=name, EventBusName=self.name, EventPattern='{"source": ["test"]}')
        self.api.put_targets(Rule=name, EventBusName=self.name, Targets=[{"Id": "1", "Arn": target.arn, **role}])

    def send(self, text):
        entry = {"EventBusName": self.name, "Source": "test", "DetailType": "test", "Detail": json.dumps({"text": text})}
        [result] = self.api.put_events(Entries=[entry])["Entries"]
        if "ErrorCode" in result:
            raise ClientError({"Error": {"Code": result["ErrorCode"], "Message": result["ErrorMessage"]}}, "PutEvents")


class Alarm(Resource):
    service, prefix = "cloudwatch", "alarm:"

    def create(self):
        """The alarm is created with its action."""

    def connect(self, target):
        metric = {"Namespace": "test", "MetricName": "absent", "Statistic": "Sum", "Period": 10, "TreatMissingData": "ignore"}
        condition = {"EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold"}
        self.api.put_metric_alarm(AlarmName=self.name, OKActions=[target.arn], **metric, **condition)

    def send(self, text):
        for state in ("INSUFFICIENT_DATA", "OK"):
            self.api.set_alarm_state(AlarmName=self.name, StateValue=state, StateReason=text)


class Stack(Resource):
    service = "cloudformation"

    def create(self):
        template = json.dumps({"Resources": {"Topic": {"Type": "AWS::SNS::Topic"}}})
        self.api.create_stack(StackName=self.name, TemplateBody=template)

    def connect(self, target):
        self.topic = target.arn

    def send(self, text):
        eventually(lambda: self.api.describe_stacks(StackName=self.name)["Stacks"][0]["StackStatus"].endswith("COMPLETE"))
        change = {"Tags": [{"Key": "record", "Value": text}], "ClientRequestToken": text}
        self.api.update_stack(StackName=self.name, UsePreviousTemplate=True, NotificationARNs=[self.topic], **change)


class Table(Resource):
    service = "dynamodb"

    def create(self):
        _, self.arn = streamed_table(self.api, TableName=self.name)

    def delete(self):
        self.api.delete_table(TableName=self.name)

    def connect(self, target):
        if isinstance(target, Stream):
            self.api.enable_kinesis_streaming_destination(TableName=self.name, StreamArn=target.arn)
        else:
            target.map(self, StartingPosition="TRIM_HORIZON")

    def send(self, text):
        self.api.put_item(TableName=self.name, Item=item(fresh(), text=text[:409_000]))


class Schedule(Resource):
    service = "scheduler"

    def create(self):
        self.requests = []
        self.api.create_schedule_group(Name=self.name)

    def delete(self):
        self.api.delete_schedule_group(Name=self.name)

    def connect(self, target):
        stream, bus = {"KinesisParameters": {"PartitionKey": "k"}}, {"EventBridgeParameters": {"Source": "test", "DetailType": "test"}}
        request = functools.partial(schedule, target.arn, RoleArn=self.site.role, **{"kinesis": stream, "events": bus}.get(target.service, {}))
        self.requests.append(request)
        # The topology shows only pending schedules.
        self.api.create_schedule(GroupName=self.name, **request("at(2100-01-01T00:00:00)"))

    def send(self, text):
        for request in self.requests:
            self.api.create_schedule(GroupName=self.name, **request(Input=json.dumps({"text": text[:262_000]})))


class Remote:
    """A resource of another cluster."""

    service, kind = "remote", Queue

    def __init__(self, site):
        self.resource = self.kind(site.remote)
        self.arn = remote_arn("central", self.resource.arn)

    def __getattr__(self, name):
        return getattr(self.resource, name)


class RemoteTopic(Remote):
    kind = Topic


class RemoteStream(Remote):
    kind = Stream

    def deny(self, is_denied):
        self.resource.action = "kinesis:PutRecords"
        self.resource.deny(is_denied)


class Pipe(Resource):
    service, kind = "pipes", Queue

    def create(self):
        self.source, self.names = self.kind(self.site), []
        if issubclass(self.kind, Queue):
            self.source.shorten_timeout()

    def close(self):
        each(self.names, lambda name: self.api.delete_pipe(Name=name))

    def connect(self, target, **parameters):
        self.names.append(name := self.route_name())
        members = {"TargetParameters": parameters} if parameters else {}
        create_pipe(self.api, self.source.arn, target.arn, Name=name, RoleArn=self.site.role, **members)

    def send(self, text):
        self.source.send(text)


class StreamPipe(Pipe):
    kind = Stream


class TablePipe(Pipe):
    kind = Table
