"""Crashes of the function host."""

from chaos.faults.base import Fault


class KillHost(Fault):
    """The host is killed during an invocation. Its successor must download the code again."""

    name, weight, needs = "kill-host", 3, ("function host",)

    def describe(self) -> str:
        return f"for {self.hold_s:.1f} s"

    def inject(self) -> None:
        if not self.world.hosted_function.wait_for_invocation():
            self.notes.append("the host was idle")
        self.world.hosted_function.kill_worker()

    def heal(self) -> None:
        self.world.hosted_function.start_worker()


class KillHostAndNode(KillHost):
    """The host and a node fail together, as if they shared a machine."""

    name, weight = "kill-host-node", 2

    def describe(self) -> str:
        return f"with n{self.number} for {self.hold_s:.1f} s"

    def inject(self) -> None:
        super().inject()
        self.node.kill()

    def heal(self) -> None:
        super().heal()
        self.start(self.node)


KINDS = (KillHost, KillHostAndNode)
