"""Finds references to public repositories, images, packages and domains named Levada.

The project owns none, so whoever registers such a name would supply the code that users install.
"""

import re
from collections.abc import Iterator

# Example domains and top-level domains that nobody can register (RFC 2606, RFC 6762).
RESERVED_HOST = r"(?:localhost|(?:[\w-]+\.)*example\.(?:com|net|org)|[\w.-]+\.(?:example|invalid|local|test))(?![\w-]|\.\w)"
PUBLIC_HOST = rf"(?<![\w./-])(?:https?://)?(?!{RESERVED_HOST})(?:[\w-]+\.)+(?:app|cloud|com|dev|io|net|org)\b"
ARGUMENTS = r"(?: +[^\s`|;&#]+)*? +[\"']?"
PACKAGE = r"@?levada(?:-[a-z]+)*(?![\w-]|\.\w)"
INSTALLER = r"\b(?:(?:pip[3x]?|uv|uv tool|poetry|p?npm|yarn|bun|cargo|brew|apt|apt-get) (?:install|add|i)|npx|uvx)"
IMAGE = rf"(?!{RESERVED_HOST})(?:[\w.-]+/)*levada(?::[\w.-]+)?(?![\w:/.-])"
# Each option is skipped with its value, which can be the name of a container or volume.
ENGINE = r"\b(?:docker|podman) (?:pull|run)(?: +(?:-[dit]+|--rm|--detach|--\S+=\S+|-\S+ +\S+)(?= ))*+ +"

RULES = {
    "use a local path or a reserved domain such as example.com": (
        rf"(?=[\w.:/@~-]*levada){PUBLIC_HOST}[\w.:/@~-]*|\bdocs\.rs/levada|\blevada@{PUBLIC_HOST}"
        r"|<groupId>(?:com|dev|io|org)\.levada"
    ),
    "install from a checkout or a package file": (
        rf"{INSTALLER}(?![^`\n]*--(?:path|git)\b){ARGUMENTS}{PACKAGE}"
        rf"|^ *\"?{PACKAGE}\"? *(?:[=>~]= *|[=:] *(?:\{{ *version *= *)?\"[~^]?)\d"
    ),
    "qualify the image with localhost/ or registry.example.com/": (
        rf"(?:\b(?:image|repository)(?:: +|=)[\"']?|^FROM +|{ENGINE}){IMAGE}"
    ),
}


def unowned_names(text: str) -> Iterator[tuple[int, str]]:
    """Yields a line number and a message for each reference."""
    for command in re.finditer(r"(?:.*\\\n)*.+", text):
        if "levada" not in command[0]:
            continue
        for advice, pattern in RULES.items():
            if match := re.search(pattern, command[0].replace("\\\n", " ")):
                yield text.count("\n", 0, command.start()) + 1, f"`{match[0]}` refers to a name that the project does not own; {advice}"
