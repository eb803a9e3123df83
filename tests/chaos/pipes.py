"""Two chains, which must deliver each acknowledged number:

- a table, its stream, a pipe, and a FIFO queue at a remote endpoint, which is the cluster itself. The order of each key is kept.
- a one-time schedule, a queue, a pipe that an API destination enriches, and another queue.
"""

import contextlib
import threading
import time
from collections.abc import Iterator, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from support.remotes import remote_arn
from support.sqs import ServiceError, Unknown

from chaos.functions import call_lambda as call_rest
from chaos.producers import ARRIVE_TIMEOUT_S, ROLE, Producers, arn

NAME, FORWARDED, ENRICHED = "chaos-pipes", "forwarded.fifo", "enriched"
KEYS, DELAY_S_MAX = 4, 8


class Echo(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        with contextlib.suppress(OSError):
            body = self.rfile.read(length := int(self.headers["Content-Length"]))
            self.send_response(200 if self.headers["X-Key"] == NAME else 401)
            self.send_header("Content-Length", str(length))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def echo_server(host: str) -> Iterator[str]:
    """Yields its URL."""
    with ThreadingHTTPServer((host, 0), Echo) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{host}:{server.server_port}/"
        finally:
            server.shutdown()


class Pipes(Producers):
    """Use as a context manager; `count` verifies the deliveries."""

    def __init__(self, endpoints: Sequence[str], slowdown: float, echo_url: str) -> None:
        super().__init__(endpoints, slowdown, (FORWARDED, ENRICHED))
        self.echo_url = echo_url

    def __enter__(self) -> "Pipes":
        for name in (NAME, FORWARDED, ENRICHED):
            attributes = {"FifoQueue": "true"} if name == FORWARDED else {}
            self.urls[name] = self._call("sqs", "CreateQueue", QueueName=name, Attributes=attributes)["QueueUrl"]
        self._create_pipe(
            "forwarding",
            Source=self._create_table(),
            SourceParameters={"DynamoDBStreamParameters": {"StartingPosition": "TRIM_HORIZON"}},
            Target=remote_arn("self", arn("sqs", FORWARDED)),
            TargetParameters={"InputTemplate": "<$.dynamodb.NewImage.n.N>"},
        )
        self._create_pipe(
            "enriching",
            Source=arn("sqs", NAME),
            Enrichment=self._create_api_destination(),
            Target=arn("sqs", ENRICHED),
            TargetParameters={"InputTemplate": "<$.body>"},
        )
        self._start((self._put_item, self.think_s), (self._schedule, self.think_s))
        return self

    def _create_pipe(self, name: str, **members: object) -> None:
        call_rest(next(self.endpoints), "POST", f"/v1/pipes/{name}", members | {"RoleArn": ROLE}, service="pipes")

    def _create_table(self) -> str:
        self._call(
            "dynamodb",
            "CreateTable",
            TableName=NAME,
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "N"}],
            BillingMode="PAY_PER_REQUEST",
            StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
        )
        return str(self._call("dynamodb", "DescribeTable", TableName=NAME)["Table"]["LatestStreamArn"])

    def _create_api_destination(self) -> str:
        key = {"ApiKeyAuthParameters": {"ApiKeyName": "X-Key", "ApiKeyValue": NAME}}
        self._call("events", "CreateConnection", Name=NAME, AuthorizationType="API_KEY", AuthParameters=key)
        connection = self._call("events", "DescribeConnection", Name=NAME)["ConnectionArn"]
        self._call("events", "CreateApiDestination", Name=NAME, ConnectionArn=connection, InvocationEndpoint=self.echo_url, HttpMethod="POST")
        return str(self._call("events", "DescribeApiDestination", Name=NAME)["ApiDestinationArn"])

    def _put_item(self) -> None:
        number = next(self.numbers)
        if self._try("dynamodb", "PutItem", TableName=NAME, Item={"id": {"N": str(number % KEYS)}, "n": {"N": str(number)}}) is not None:
            self.acknowledged[FORWARDED].add(number)

    def _schedule(self) -> None:
        number = next(self.numbers)
        schedule = {
            "ScheduleExpression": time.strftime("at(%Y-%m-%dT%H:%M:%S)", time.gmtime(time.time() + number % DELAY_S_MAX)),
            "FlexibleTimeWindow": {"Mode": "OFF"},
            "ActionAfterCompletion": "DELETE",
            "Target": {"Arn": arn("sqs", NAME), "RoleArn": ROLE, "Input": str(number)},
        }
        try:
            call_rest(next(self.endpoints), "POST", f"/schedules/{number}", schedule, service="scheduler")
            self.acknowledged[ENRICHED].add(number)
        except Unknown:
            pass
        except ServiceError as error:
            if error.status < 500 and not any(word in str(error) for word in ("Throttl", "Signature")):
                raise

    def count(self) -> tuple[list[str], int, int]:
        """Stops the producers. Returns the violations, and the numbers of expected and of actual deliveries."""
        self.__exit__()
        wrong, total = [], 0
        for name, expected in self.acknowledged.items():
            # In the order of first arrival.
            found: dict[int, None] = {}
            deadline = time.monotonic() + ARRIVE_TIMEOUT_S
            while expected - found.keys() and time.monotonic() < deadline:
                found |= dict.fromkeys(self._receive(name))
            if missing := expected - found.keys():
                wrong.append(f"pipes: {len(missing)} of {len(expected)} acknowledged numbers did not reach {name}")
            for key in range(KEYS if name == FORWARDED else 0):
                if (numbers := [number for number in found if number in expected and number % KEYS == key]) != sorted(numbers):
                    wrong.append(f"pipes: the changes of key {key} arrived out of order: {numbers}")
            total += len(found)
        return wrong, sum(map(len, self.acknowledged.values())), total
