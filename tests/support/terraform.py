"""Terraform with its provider for AWS, as tests/apps/with-terraform brings them."""

import os
import subprocess
from pathlib import Path

HOME = Path(os.environ.get("TERRAFORM", "/nonexistent"))


class Terraform:
    """A directory with a configuration."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        plugins = f'provider_installation {{\n  filesystem_mirror {{\n    path = "{HOME}/plugins"\n  }}\n}}\n'
        (directory / "terraformrc").write_text(plugins)
        self.environment = {**os.environ, "TF_CLI_CONFIG_FILE": str(directory / "terraformrc"), "CHECKPOINT_DISABLE": "1"}

    def run(self, *words: str) -> tuple[int, str]:
        """The command's status, and what it said."""
        command = [HOME / "bin/terraform", *words, "-no-color"]
        done = subprocess.run(command, cwd=self.directory, env=self.environment, capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr

    def does(self, *words: str) -> None:
        """The command must end well."""
        code, said = self.run(*words)
        assert code == 0, said
