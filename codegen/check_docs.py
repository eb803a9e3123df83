"""Checks links in Markdown files, documentation paths and public names in all files, and the endpoints of AWS CLI examples."""

import functools
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote, urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token

from .check_ownership import unowned_names
from .markdown import anchor

# A path from the repository root, possibly after `../` or a variable. It does not match inside a URL.
DOCS_PATH = re.compile(r"(?:(?<![\w/.-])|(?<=\.\./)|(?<=\}/)|(?<=\$root/))docs/[\w./*-]*(?:#[\w-]+)?")
AWS_FUNCTION = re.compile(r"\baws\(\)\s*\{[^}]*--endpoint-url")
SQS_COMMAND = re.compile(r"\baws\s+(?:--\S+\s+(?:[^\s-]\S*\s+)?)*sqs\s+[a-z]+-[a-z-]+((?:(?!\baws\s| #)[^|;])*)")

# A line number and a message.
Problem = tuple[int, str]


@functools.cache
def parse(path: Path) -> list[Token]:
    return MarkdownIt().enable("table").parse(path.read_text("utf-8"))


@functools.cache
def anchors(path: Path) -> set[str]:
    found = set(re.findall(r'<a (?:id|name)="([^"]+)"', path.read_text("utf-8")))
    seen: Counter[str] = Counter()
    for opening, inline in zip(parse(path), parse(path)[1:], strict=False):
        if opening.type == "heading_open":
            name = anchor("".join(each.content for each in inline.children or [] if each.type in ("text", "code_inline")))
            found.add(f"{name}-{seen[name]}" if seen[name] else name)
            seen[name] += 1
    return found


def resolves(path: Path, fragment: str) -> bool:
    return path.exists() and (not fragment or path.suffix != ".md" or fragment in anchors(path.resolve()))


def tokens(path: Path) -> Iterator[tuple[int, Token]]:
    """Block and inline tokens, each with the first line of its block."""
    line = 1
    for block in parse(path):
        line = block.map[0] + 1 if block.map else line
        yield from ((line, token) for token in [block, *(block.children or [])])


def broken_links(root: Path, path: Path) -> Iterator[Problem]:
    for line, token in tokens(path):
        targets = [str(token.attrs[key]) for key in ("href", "src") if key in token.attrs]
        if token.type.startswith("html"):
            targets += re.findall(r'(?:href|src)="([^"]+)"', token.content)
        for target in targets:
            url = urlsplit(target)
            base = root if url.path.startswith("/") else path.parent
            file = base / unquote(url.path).lstrip("/") if url.path else path
            if not (url.scheme or url.netloc or resolves(file, unquote(url.fragment))):
                yield line, f"broken link: {target}"


def broken_paths(root: Path, text: str) -> Iterator[Problem]:
    for match in DOCS_PATH.finditer(text) if "docs/" in text else ():
        name, _, fragment = match[0].partition("#")
        # An upper-case NAME is a placeholder.
        if not any(resolves(path, fragment) for path in root.glob(name.rstrip(".").replace("NAME", "*"))):
            yield text.count("\n", 0, match.start()) + 1, f"{match[0]} does not exist"


def commands_without_endpoint(path: Path) -> Iterator[Problem]:
    """AWS CLI v1 ignores AWS_ENDPOINT_URL for SQS, so such a command would be sent to AWS."""
    for line, token in tokens(path):
        if token.type not in ("fence", "code_block", "code_inline"):
            continue
        code, *after_function = AWS_FUNCTION.split(token.content.replace("\\\n", " "))
        for match in (match for text in code.splitlines() for match in SQS_COMMAND.finditer(text)):
            is_only_a_name = token.type == "code_inline" and not match[1].strip()
            if "--endpoint-url" not in match[0] and not is_only_a_name:
                yield line, f"add --endpoint-url to `{match[0].strip()}`"
        if after_function:
            return


def check(root: Path, path: Path) -> Iterator[Problem]:
    content = path.read_bytes()
    if b"\0" not in content:
        text = content.decode(errors="replace")
        yield from broken_paths(root, text)
        yield from unowned_names(text)
    if path.suffix == ".md":
        yield from broken_links(root, path)
        yield from commands_without_endpoint(path)


def main() -> int:
    root = Path(__file__).resolve().parent.parent
    listing = subprocess.check_output(["git", "ls-files", "-z", "-co", "--exclude-standard"], cwd=root, text=True)
    names = [name for name in listing.split("\0") if (root / name).is_file()]
    problems = [f"{name}:{line}: {message}" for name in names for line, message in check(root, root / name)]
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
