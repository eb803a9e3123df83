"""metrics.md. Names, types and help texts come from a running node, and labels from metrics.toml."""

import contextlib
import re
import socket
import subprocess
import tempfile
import time
import urllib.request
from fnmatch import fnmatchcase

from ..config import ConfigError, Table
from ..markdown import code_list, page, sentence, table
from .sources import ROOT, TIMEOUT_SECS, binary, descriptions

INTRODUCTION = """\
Each node serves these metrics at `GET /metrics`, in the Prometheus text format. Scrape every node.
If authentication is enforced, a scraper on another machine sends [`admin.metrics_token`](settings.md#administration) as a bearer token.
For metrics with AWS's names, see [CloudWatch](../services/cloudwatch.md).

Counters reset when the node restarts. A metric with labels may have no samples until the resource exists or the event occurs.
A summary has the series `_sum` and `_count`; a histogram also has `_bucket`."""
# The node omits the custom metric families until it has received a value.
PUT_METRIC = b"Action=PutMetricData&Version=2010-08-01&Namespace=a&MetricData.member.1.MetricName=a&MetricData.member.1.Value=1"


def render() -> str:
    exposition = re.findall(r"^# HELP (\w+) (.*)\n# TYPE \1 (\w+)$", _scrape(), re.MULTILINE)
    families = {name: (kind, text) for name, text, kind in exposition}
    _check_sources(set(families))
    blocks = [INTRODUCTION]
    for title, section in descriptions("metrics").items():
        rows = []
        for pattern, entry in section["metrics"].items():
            names = [name for name in families if fnmatchcase(name, pattern)]
            if not names:
                raise ConfigError(f"codegen/reference/metrics.toml lists {pattern}, which the node does not export")
            rows += [_row(name, *families.pop(name), entry) for name in names]
        blocks += [f"## {title}", section.get("text", ""), table(["Metric", "Type", "Labels", "Description"], rows)]
    if families:
        raise ConfigError(f"add {', '.join(families)} to codegen/reference/metrics.toml")
    return page("scripts/reference from /metrics and codegen/reference/metrics.toml", "Metrics", blocks)


def _row(name: str, kind: str, text: str, entry: Table) -> list[str]:
    return [f"`{name}`", kind, code_list(entry.get("labels", [])), f"{sentence(text)} {entry.get('note', '')}"]


def _check_sources(exported: set[str]) -> None:
    """Fails if the code names a metric that an idle node does not declare."""
    series = {name + suffix for name in exported for suffix in ("", "_sum", "_count", "_bucket")}
    for path in ROOT.glob("crates/**/src/**/*.rs"):
        source = path.read_text("utf-8")
        if "&mut Page" not in source:
            continue
        if missing := sorted(set(re.findall(r'"((?:levada|process)_\w+)"', source)) - series):
            raise ConfigError(
                f"{path.relative_to(ROOT)} names {', '.join(missing)}, which an idle node does not export; "
                "call Page::family even if there are no samples, and use a current Linux build"
            )


def _scrape() -> str:
    """Returns the metrics of a temporary node."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def request(path: str, body: bytes | None = None) -> str:
        with opener.open(f"http://{address}{path}", body, TIMEOUT_SECS) as response:
            return str(response.read(), "utf-8")

    with tempfile.TemporaryDirectory() as directory:
        command = [binary(), "serve", "--listen", address, "--data", directory]
        with subprocess.Popen(command, env={"LEVADA_LOG": "error"}, stdout=subprocess.DEVNULL) as node:
            try:
                deadline = time.monotonic() + TIMEOUT_SECS
                while node.poll() is None and time.monotonic() < deadline:
                    with contextlib.suppress(OSError):
                        request("/health/ready")
                        request("/", PUT_METRIC)
                        return request("/metrics")
                    time.sleep(0.1)
            finally:
                node.kill()
    raise ConfigError("the temporary node did not become ready")
