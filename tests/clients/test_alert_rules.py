"""Checks the Prometheus alert rules and their documentation with promtool."""

import re
import shutil
import subprocess

from support.nodes import ROOT
from support.tools import require

RULES = ROOT / "cluster-configs/prometheus/alerts.yml"
PAGE = (ROOT / "docs/operations/monitoring.md").read_text()


def promtool(*arguments):
    result = subprocess.run([require("promtool"), *arguments], capture_output=True, text=True, timeout=300)
    assert result.returncode == 0, result.stdout + result.stderr


def test_alerts_fire_only_for_failures():
    promtool("test", "rules", RULES.with_name("alerts.test.yml"))


def test_documented_configuration_is_valid(tmp_path):
    (config,) = re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL)
    (tmp_path / "prometheus.yml").write_text(config)
    (tmp_path / "metrics-token").write_text("token")
    shutil.copy(RULES, tmp_path)
    promtool("check", "config", tmp_path / "prometheus.yml")


def test_every_alert_is_documented_with_its_severity():
    alerts = re.findall(r"alert: (\w+).*?severity: (\w+)", RULES.read_text(), re.DOTALL)
    assert alerts and sorted(alerts) == sorted(re.findall(r"\| `(Levada\w+)` \| (\w+) \|", PAGE))
