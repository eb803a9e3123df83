"""Configures and names remote endpoints."""

from support.sqs import ACCESS_KEY, SECRET_KEY


def remote_config(name: str, endpoint: str, key: tuple[str, str] = (ACCESS_KEY, SECRET_KEY)) -> str:
    """A `[[remotes]]` table for the default account."""
    lines = [f'name = "{name}"', f'endpoint = "{endpoint}"', f'access_key = "{key[0]}"', f'secret_key = "{key[1]}"', 'accounts = ["000000000000"]']
    return "\n".join(["", "[[remotes]]", *lines, ""])


def remote_arn(name: str, arn: str) -> str:
    return arn.replace(":aws:", f":aws-remote-{name}:")
