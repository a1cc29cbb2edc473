"""The fixtures that pytest finds once the SDK is installed."""

from collections.abc import Iterator

import pytest

from .blocking import Client, connect
from .testing import Cluster


@pytest.fixture
def rollcall_cluster(monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """An empty cluster. During the test, `connect()` and child processes use it by default."""
    with Cluster() as cluster:
        for name in ("TOKEN", "TOKEN_FILE", "CA", "CERT", "KEY", "NAMESPACE"):
            monkeypatch.delenv(f"ROLLCALL_{name}", raising=False)
        monkeypatch.setenv("ROLLCALL_ENDPOINTS", cluster.endpoints)
        yield cluster


@pytest.fixture
def rollcall_client(rollcall_cluster: Cluster) -> Iterator[Client]:
    """A blocking client of `rollcall_cluster`."""
    with connect(rollcall_cluster.endpoints) as client:
        yield client
