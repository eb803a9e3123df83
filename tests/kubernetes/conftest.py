"""One Kubernetes for the session, with the packaged images."""

import pytest
from support.kubernetes import images
from support.kubernetes.machine import Machine, is_supported
from support.nodes import binary


@pytest.fixture(scope="session")
def machine():
    if not is_supported():
        pytest.skip("Kubernetes requires root and the permission to create namespaces")
    with Machine() as machine, pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", str(machine.kubeconfig))
        patch.setenv("KUBECACHEDIR", str(machine.directory / "cache"))
        machine.start()
        machine.load_levada(binary(), images.VERSION)
        yield machine
