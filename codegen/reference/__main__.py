"""Generates the pages in docs/reference. Set LEVADA_BIN to use an existing binary instead of building one."""

import argparse
import sys

from ..config import ConfigError
from . import actions, cli, limits, metrics, policies, settings
from .sources import ROOT

PAGES = {
    "actions": actions.render,
    "cli": cli.render,
    "limits": limits.render,
    "managed-policies": policies.render,
    "metrics": metrics.render,
    "settings": settings.render,
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/reference", description=__doc__)
    parser.add_argument("pages", nargs="*", metavar="PAGE", help=f"{', '.join(PAGES)} (default: all)")
    names = parser.parse_args().pages or list(PAGES)
    if unknown := sorted(set(names) - PAGES.keys()):
        parser.error(f"unknown page {unknown[0]}; choose from {', '.join(PAGES)}")
    status = 0
    for name in names:
        try:
            (ROOT / f"docs/reference/{name}.md").write_text(PAGES[name](), "utf-8")
        except (ConfigError, OSError) as error:
            print(f"{name}.md: {error}", file=sys.stderr)
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
