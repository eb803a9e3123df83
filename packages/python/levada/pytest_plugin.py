"""The fixture `levada`: a broker for one test."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from . import Broker


@pytest.fixture
def levada(monkeypatch: pytest.MonkeyPatch) -> Iterator[Broker]:
    """Starts an empty broker for one test, and points the AWS environment variables at it."""
    with Broker() as broker:
        for name, value in broker.environment.items():
            monkeypatch.setenv(name, value)
        monkeypatch.delenv("AWS_PROFILE", raising=False)
        yield broker
