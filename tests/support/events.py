"""Helpers for tests of EventBridge."""

import json
from typing import Any

from support.guarded import fresh


class Rule:
    """A new rule that matches the events whose source is its name."""

    def __init__(self, events: Any, *targets: str | dict[str, Any], bus: str = "default") -> None:
        self.events, self.name, self.bus = events, fresh(), bus
        self.pattern = json.dumps({"source": [self.name]})
        self.arn = events.put_rule(Name=self.name, EventBusName=bus, EventPattern=self.pattern)["RuleArn"]
        if targets:
            self.set_targets(*targets)

    def set_targets(self, *targets: str | dict[str, Any]) -> None:
        """Each target is an ARN or its settings. The ids are t0, t1 and so on."""
        settings = [{"Arn": target} if isinstance(target, str) else target for target in targets]
        numbered = [{"Id": f"t{number}"} | target for number, target in enumerate(settings)]
        self.events.put_targets(Rule=self.name, EventBusName=self.bus, Targets=numbered)

    def entry(self, detail: Any, **members: Any) -> dict[str, Any]:
        """An entry for PutEvents."""
        text = detail if isinstance(detail, str) else json.dumps(detail)
        return {"Source": self.name, "DetailType": "test", "Detail": text, "EventBusName": self.bus} | members

    def put(self, detail: Any, **members: Any) -> str:
        """Puts a matching event and returns its id."""
        (result,) = self.events.put_events(Entries=[self.entry(detail, **members)])["Entries"]
        assert "EventId" in result, result
        return str(result["EventId"])
