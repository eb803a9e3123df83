"""The Lambda runtime client for Python 3.8 and later. Its arguments are the directories to import from.

It imports few modules and speaks HTTP over a plain socket, because both shorten cold starts.
"""

from __future__ import annotations

import importlib
import json
import logging
import os
import site
import socket
import sys
import time
import traceback
from collections.abc import Callable
from types import SimpleNamespace

# The public modules that are compiled into AWS's interpreter. Other builds have more, such as Debian's `syslog`.
BUILT_IN_MODULES = {"atexit", "builtins", "errno", "faulthandler", "gc", "itertools", "marshal", "posix", "pwd", "sys", "time"}


class RuntimeFault(Exception):
    """An error with one of Lambda's `Runtime.*` types."""

    def __init__(self, kind: str, message: str, *stack: str) -> None:
        super().__init__(message)
        self.stack = list(stack)
        self.kind = f"Runtime.{kind}"


class RuntimeApi:
    """A connection to the function host, whose responses always have a Content-Length."""

    def __init__(self) -> None:
        host, port = os.environ["AWS_LAMBDA_RUNTIME_API"].split(":")
        self.socket = socket.socket()
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.connect((host, int(port)))
        self.reader = self.socket.makefile("rb")

    def request(self, method: str, path: str, body: bytes = b"") -> tuple[dict[str, str], bytes]:
        head = f"{method} /2018-06-01/runtime/{path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {len(body)}\r\n\r\n"
        self.socket.sendall(head.encode() + body)
        if not self.reader.readline():
            os._exit(1)  # The host has exited.
        headers = {}
        while line := self.reader.readline().rstrip():
            name, _, value = line.decode().partition(": ")
            headers[name] = value
        return headers, self.reader.read(int(headers["content-length"]))


class LambdaContext:
    """The second argument of a handler."""

    function_name = os.environ["AWS_LAMBDA_FUNCTION_NAME"]
    function_version = os.environ["AWS_LAMBDA_FUNCTION_VERSION"]
    memory_limit_in_mb = os.environ["AWS_LAMBDA_FUNCTION_MEMORY_SIZE"]
    log_group_name = os.environ["AWS_LAMBDA_LOG_GROUP_NAME"]
    log_stream_name = os.environ["AWS_LAMBDA_LOG_STREAM_NAME"]
    identity = SimpleNamespace(cognito_identity_id=None, cognito_identity_pool_id=None)
    tenant_id = None

    def __init__(self, headers: dict[str, str]) -> None:
        self.aws_request_id = headers["lambda-runtime-aws-request-id"]
        self.invoked_function_arn = headers["lambda-runtime-invoked-function-arn"]
        self.client_context = parse_client_context(headers.get("lambda-runtime-client-context"))
        self._deadline_ms = int(headers["lambda-runtime-deadline-ms"])

    def get_remaining_time_in_millis(self) -> int:
        return max(self._deadline_ms - int(time.time() * 1000), 0)

    def log(self, message: object) -> None:
        sys.stdout.write(str(message))


def parse_client_context(header: str | None) -> SimpleNamespace | None:
    fields = json.loads(header) if header else None
    if not isinstance(fields, dict):
        return None
    client = fields.get("client")
    client = SimpleNamespace(**client) if isinstance(client, dict) else None
    return SimpleNamespace(custom=fields.get("custom"), env=fields.get("env"), client=client)


def log_event(text: str) -> None:
    """Writes one log event. The host joins lines that end in a carriage return."""
    sys.stdout.write(text.rstrip("\n").replace("\n", "\r") + "\n")


class LogHandler(logging.Handler):
    """Formats the root logger's records as Lambda does."""

    def __init__(self) -> None:
        super().__init__()
        self.request_id = ""
        layout = "[%(levelname)s]\t%(asctime)s.%(msecs)03dZ\t%(aws_request_id)s\t%(message)s"
        formatter = logging.Formatter(layout, "%Y-%m-%dT%H:%M:%S")
        formatter.converter = time.gmtime
        self.setFormatter(formatter)

    def emit(self, record: logging.LogRecord) -> None:
        record.aws_request_id = self.request_id
        log_event(self.format(record))


def prefer_own_module(name: str) -> None:
    """Imports the function's module of this name, which a built-in module would hide only on this machine."""
    from importlib.machinery import PathFinder
    from importlib.util import module_from_spec

    spec = PathFinder.find_spec(name)
    if spec and spec.loader:
        sys.modules[name] = module_from_spec(spec)
        spec.loader.exec_module(sys.modules[name])


def load_handler(name: str) -> Callable[[object, LambdaContext], object]:
    module_name, dot, attribute = name.rpartition(".")
    if not dot:
        raise RuntimeFault("MalformedHandlerName", f"Bad handler '{name}': not enough values to unpack (expected 2, got 1)")
    if module_name.partition(".")[0] in BUILT_IN_MODULES:
        raise RuntimeFault("BuiltInModuleConflict", f"Cannot use built-in module {module_name} as a handler module")
    import_name = module_name.replace("/", ".").lstrip(".")
    package = import_name.partition(".")[0]
    try:
        if package in sys.builtin_module_names and package not in sys.modules:
            prefer_own_module(package)
        module = importlib.import_module(import_name)
    except ImportError as error:
        raise RuntimeFault("ImportModuleError", f"Unable to import module '{module_name}': {error}") from None
    except SyntaxError as error:
        place = f'  File "{error.filename}" Line {error.lineno}\n    {error.text}'
        raise RuntimeFault("UserCodeSyntaxError", f"Syntax error in module '{module_name}': {error}", place) from None
    try:
        handler: Callable[[object, LambdaContext], object] = getattr(module, attribute)
    except AttributeError:
        raise RuntimeFault("HandlerNotFound", f"Handler '{attribute}' missing on module '{module_name}'") from None
    return handler


def decode_event(event: bytes) -> object:
    try:
        return json.loads(event)
    except Exception as error:
        raise RuntimeFault("UnmarshalError", f"Unable to unmarshal input: {error}") from None


# Runtimes before Python 3.12 escape characters that are not ASCII.
ENCODER = json.JSONEncoder(ensure_ascii=os.getenv("AWS_EXECUTION_ENV", "").endswith(("3.6", "3.7", "3.8", "3.9", "3.10", "3.11")))


def encode_json(value: object) -> str:
    """Encodes as AWS does: bytes as text, named tuples as objects, and decimals with all their digits."""
    if isinstance(value, str):
        return ENCODER.encode(value)
    if type(value) is int:
        return repr(value)
    if isinstance(value, bytes):
        return ENCODER.encode(value.decode())
    if isinstance(value, dict):
        return "{" + ", ".join([f"{encode_key(key)}: {encode_json(item)}" for key, item in value.items()]) + "}"
    if callable(as_dict := getattr(value, "_asdict", None)):
        return encode_json(as_dict())
    if isinstance(value, (list, tuple)):
        return "[" + ", ".join(map(encode_json, value)) + "]"
    if (decimal := sys.modules.get("decimal")) and isinstance(value, decimal.Decimal):
        return "NaN" if value.is_nan() else str(value)
    return ENCODER.encode(value)


def encode_key(key: object) -> str:
    if isinstance(key, (str, bytes)):
        return encode_json(key)
    if key is None or isinstance(key, (int, float)):
        return f'"{encode_json(key)}"'
    raise TypeError(f"keys must be str, int, float, bool or None, not {type(key).__name__}")


def encode_response(value: object) -> bytes:
    if isinstance(value, bytes):
        return value
    try:
        return encode_json(value).encode(errors="backslashreplace")
    except Exception as error:
        raise RuntimeFault("MarshalError", f"Unable to marshal response: {error}") from None


def report_error(error: Exception, request_id: str) -> bytes:
    """Logs an error and returns its payload."""
    kind = error.kind if isinstance(error, RuntimeFault) else type(error).__name__
    frames = traceback.extract_tb(error.__traceback__)
    stack = error.stack if isinstance(error, RuntimeFault) else traceback.format_list([frame for frame in frames if frame.filename != __file__])
    log_event(f"[ERROR] {kind}: {error}\n" + "".join(["Traceback (most recent call last):\n", *stack] if stack else []))
    return json.dumps({"errorMessage": str(error), "errorType": kind, "requestId": request_id, "stackTrace": stack}).encode()


def main() -> None:
    sys.path[:0] = sys.argv[1:]
    for directory in dict.fromkeys(sys.argv[1:]):
        if directory.endswith("site-packages"):
            site.addsitedir(directory)  # Processes its .pth files.
    del sys.argv[1:]
    api, log_handler = RuntimeApi(), LogHandler()
    logging.getLogger().addHandler(log_handler)
    level = logging.getLevelName(os.environ.get("AWS_LAMBDA_LOG_LEVEL", "").upper().replace("TRACE", "NOTSET"))
    if isinstance(level, int):
        logging.getLogger().setLevel(level)
    try:
        handler = load_handler(os.environ["_HANDLER"])
    except Exception as error:
        api.request("POST", "init/error", report_error(error, ""))
        os._exit(1)  # Does not wait for threads that the module started.

    while True:
        headers, event = api.request("GET", "invocation/next")
        context = LambdaContext(headers)
        os.environ["_X_AMZN_TRACE_ID"] = headers.get("lambda-runtime-trace-id", "")
        request_id = log_handler.request_id = context.aws_request_id
        try:
            outcome, payload = "response", encode_response(handler(decode_event(event), context))
        except Exception as error:
            outcome, payload = "error", report_error(error, request_id)
        api.request("POST", f"invocation/{request_id}/{outcome}", payload)


if __name__ == "__main__":
    main()
