"""Helpers for tests of quotas."""

import itertools
import json
from collections.abc import Callable
from typing import Any

from botocore.exceptions import ClientError
from support import boto
from support.nodes import Node
from support.operate import levada

_accounts = itertools.count(700_000_000_000)


class Tenant:
    """A new account on a cluster without authentication. Calling it with a service returns a client."""

    def __init__(self, node: Node, account: str | None = None):
        self.node, self.account = node, account or str(next(_accounts))

    def __call__(self, service: str, node: Node | None = None, **config: Any) -> Any:
        return boto.client(service, (node or self.node).endpoint, self.account, **config)

    def limit(self, **limits: object) -> None:
        flags = [f"--{name.replace('_', '-')}={value}" for name, value in limits.items()]
        levada("quotas", "set", self.account, *flags, endpoint=self.node.endpoint)

    def status(self, quota: str, node: Node | None = None) -> dict[str, Any]:
        output = levada("quotas", "show", self.account, "--json", endpoint=(node or self.node).endpoint).stdout
        status: dict[str, Any] = json.loads(output)["accounts"][0]["quotas"][quota]
        return status

    def stored(self, node: Node | None = None) -> int:
        return int(self.status("stored_bytes", node)["usage"])

    def authorization(self, service: str) -> str:
        """The header that selects this account in a raw request."""
        return f"AWS4-HMAC-SHA256 Credential={self.account}/20260101/us-east-1/{service}/aws4_request, SignedHeaders=host, Signature=00"


def throttled(call: Callable[..., object], **parameters: Any) -> Any:
    """Returns the error response if a quota rejects the call, and None if the call succeeds."""
    try:
        call(**parameters)
    except ClientError as error:
        if "raise the quota" not in error.response["Error"]["Message"]:
            raise
        return error.response
    return None
