"""The documentation checks of scripts/lint report each kind of mistake, and accept correct pages."""

import pytest
from codegen.check_docs import check

# Keeps the check from finding the example paths in this file.
DOCS = "docs"
FUNCTION = '```sh\naws() { command aws --endpoint-url http://localhost "$@"; }\n```\n'


@pytest.mark.parametrize(
    ("text", "problems"),
    [
        ("[a](other.md#the-ab-option) [b](other.md#twice-1) [c](https://example.com/x) `[d](none.md)`", 0),
        ("[a](none.md) ![b](none.png) <img src=\"none.png\"> [c][d]\n\n[d]: none.md", 4),
        ("[a](other.md#comment) [b](#twice) [c](other.md#twice-2)", 3),
        (f"See {DOCS}/other.md. Also {DOCS}/*.md and https://example.com/{DOCS}/none.md", 0),
        (f"{DOCS}/none.md ../../{DOCS}/none.md {DOCS}/other.md#none", 3),
        ("```\naws sqs list-queues \\\n  --endpoint-url x\naws --endpoint-url x sqs list-queues\n```", 0),
        ("```\naws --region r sqs list-queues # --endpoint-url\n```", 1),
        ("```\naws --endpoint-url x sqs purge-queue --queue-url $(aws sqs get-queue-url)\n```", 1),
        ("`aws sqs`, `aws sqs purge-queue` and `aws sqs purge-queue --queue-url x`", 1),
        (FUNCTION + "```\naws sqs list-queues\n```", 0),
        ("```\naws sqs list-queues\n```\n" + FUNCTION, 1),
    ],
)
def test_problems_are_reported(tmp_path, text, problems):
    directory = tmp_path / DOCS
    directory.mkdir()
    (directory / "other.md").write_text("# The `a.b` option\n## Twice\n## Twice\n```sh\n# comment\n```\n")
    (directory / "page.md").write_text(text)
    assert len(list(check(tmp_path, directory / "page.md"))) == problems


@pytest.mark.parametrize(
    ("unowned", "allowed"),
    [
        ("git clone https://github.com/NAME-mq/NAME", "git clone https://git.example.com/NAME"),
        ("git clone git@github.com:someone/NAME.git", "https://github.com/rust-lang/rust compiles NAME"),
        ("See https://docs.NAME.dev.", "See http://NAME.NAME.svc.cluster.local:4566 or NAME.example.com."),
        ("<NAME@users.noreply.github.com>", "<NAME@example.com>"),
        ("<groupId>dev.NAME</groupId>", "<groupId>NAME</groupId>"),
        ("`pip install -U boto3 NAME==0.2`", "`pip install NAME-0.2.0-py3-none-any.whl`"),
        ("npm install --save-dev NAME", "npm install ./NAME.tgz && NAME serve"),
        ("npx NAME serve", "`npx cdk deploy` to NAME"),
        ("cargo add NAME-streams", "cargo add NAME-streams --path ../NAME/clients/rust"),
        ("cargo install NAME", "cargo install --git file:///checkout NAME"),
        ('NAME-streams = "0.1"', 'NAME-streams = { path = "clients/rust" }'),
        ('image: "NAME:0.2.0"', 'image: "registry.example.com/NAME:0.2.0"'),
        ("repository: someone/NAME", "repository: localhost/NAME"),
        ("docker run --rm \\\n  -v NAME:/data NAME serve", "docker run -d --name NAME -v NAME:/data localhost/NAME"),
    ],
)
def test_unowned_names_are_reported(tmp_path, unowned, allowed):
    file = tmp_path / "file"
    file.write_text(f"{allowed}\n{unowned}\n".replace("NAME", "levada"))
    assert [line for line, _ in check(tmp_path, file)] == [2]
