"""Runs kubectl and other commands."""

import json
import subprocess

TIMEOUT_S = 600


def run(*command, check=True, **options):
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=TIMEOUT_S, **options)
    assert not check or result.returncode == 0, f"{command}\n{result.stdout}\n{result.stderr}"
    return result


def kubectl(*words, **options):
    return run("kubectl", "--namespace=levada", *words, **options)


def get(*words):
    return json.loads(kubectl("get", *words, "--output=json").stdout)


def resource(kind, name, **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}


def apply(*resources):
    kubectl("apply", "--filename=-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": resources}))


def issue_certificate(directory, *alternative_names):
    """Writes tls.crt and tls.key, signed by the directory's CA, which is created if necessary. Returns a Secret's data."""
    directory.mkdir(exist_ok=True)
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "30"]
    if not (directory / "ca.crt").exists():
        run(*request, "-subj", "/CN=test-ca", "-addext", "keyUsage=critical,keyCertSign", "-keyout", "ca.key", "-out", "ca.crt", cwd=directory)
    request += ["-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName={','.join(alternative_names)}"]
    run(*request, "-subj", "/CN=test", "-CA", "ca.crt", "-CAkey", "ca.key", "-keyout", "tls.key", "-out", "tls.crt", cwd=directory)
    return {name: (directory / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")}
