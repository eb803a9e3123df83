"""What docs/guides/sql.md has users run."""

import re
from pathlib import Path

PAGE = (Path(__file__).resolve().parents[3] / "docs/guides/sql.md").read_text()


def blocks(language: str, section: str) -> list[str]:
    """The blocks of a language in a section."""
    (text,) = re.findall(rf"^## {section}\n(.*?)(?=^## |\Z)", PAGE, re.MULTILINE | re.DOTALL)
    return re.findall(rf"^```{language}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
