"""Collects the results of balanced calls, and reports them for the web UI, rollouts and drains."""

import asyncio
import bisect
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Literal

from ..v1 import sessions_pb2, traffic_pb2
from . import limits

type Outcome = Literal["success", "client_error", "failure", "cancelled"]
type RowKey = tuple[str, str, str, bool]
"""The service, the stage of its split, the instance's ID, and whether it has the new version."""
type ActiveRow = tuple[str, str, int, int]
"""The service, the instance's ID, its requests, and those of them whose response has begun."""

_BUCKET_BOUNDS_US = [100 * 2 ** (index / 4) for index in range(78)]
_REPORT_INTERVAL = 10.0
_REPORT_INTERVAL_MIN = 5.0
_ACTIVE_REPEAT_INTERVAL = 2.0


@dataclass(slots=True)
class _Row:
    failures: int = 0
    client_errors: int = 0
    sum_us: int = 0
    max_us: int = 0
    buckets: Counter[int] = field(default_factory=Counter)


class Reporter:
    def __init__(self) -> None:
        self.lock = threading.RLock()
        """Guards the rows, and the balancers of the client. Callers run on any thread."""
        self.active_sources: set[Callable[[], list[ActiveRow]]] = set()
        self._rows: dict[RowKey, _Row] = {}
        self._sent_at = time.monotonic()
        self._due_at = self._sent_at + _REPORT_INTERVAL

    def record(self, key: RowKey, outcome: Outcome, duration_us: int) -> None:
        """Counts one call. The caller holds the lock."""
        row = self._rows.get(key)
        if row is None:
            if len(self._rows) >= limits.REPORT_INSTANCE_ROWS_MAX:
                key = (key[0], key[1], "", key[3])
            if key not in self._rows and len(self._rows) >= limits.REPORT_ROWS_MAX:
                return
            row = self._rows.setdefault(key, _Row())
        row.buckets[bisect.bisect_left(_BUCKET_BOUNDS_US, duration_us)] += 1
        row.sum_us += duration_us
        row.max_us = max(row.max_us, duration_us)
        if outcome == "client_error":
            row.client_errors += 1
        elif outcome == "failure":
            row.failures += 1
            if key[3]:
                # A rollout must learn early that its new version fails.
                soonest = max(time.monotonic() + 1, self._sent_at + _REPORT_INTERVAL_MIN)
                self._due_at = min(self._due_at, soonest)

    async def run(self, send: Callable[[sessions_pb2.StreamRequest], None]) -> None:
        """Sends the reports on one stream, until it is cancelled."""
        sent_active: list[ActiveRow] = []
        active_sent_at = 0.0
        while True:
            now = time.monotonic()
            if now >= self._due_at and (report := self.take_last()):
                send(report)
            with self.lock:
                active = [row for source in self.active_sources.copy() for row in source()]
            if active != sent_active or (active and now - active_sent_at > _ACTIVE_REPEAT_INTERVAL):
                sent_active, active_sent_at = active, now
                send(_encode_active(active))
            await asyncio.sleep(0.25)

    def take_last(self) -> sessions_pb2.StreamRequest | None:
        """Returns the report of the calls since the previous one, if there were any."""
        with self.lock:
            rows, self._rows = self._rows, {}
            self._due_at = time.monotonic() + _REPORT_INTERVAL
        if not rows:
            return None
        self._sent_at = time.monotonic()
        services: dict[tuple[str, str], traffic_pb2.ServiceCalls] = {}
        request = sessions_pb2.StreamRequest()
        for (service, split, instance_id, is_new), row in rows.items():
            if (service, split) not in services:
                services[service, split] = request.calls.services.add(service=service, split=split)
            times = traffic_pb2.CallTimes(
                failures=row.failures,
                client_errors=row.client_errors,
                sum_us=row.sum_us,
                max_us=row.max_us,
                steps=[number for pair in sorted(row.buckets.items()) for number in pair],
            )
            services[service, split].instances.add(id=instance_id, is_new=is_new, times=times)
        return request


def _encode_active(rows: list[ActiveRow]) -> sessions_pb2.StreamRequest:
    # Two views of one service can have requests on the same instance.
    merged: dict[tuple[str, str], traffic_pb2.InstanceRequests] = {}
    for service, instance_id, requests, responding in rows[: limits.ACTIVE_REQUEST_ROWS_MAX]:
        empty = traffic_pb2.InstanceRequests(service=service, id=instance_id)
        entry = merged.setdefault((service, instance_id), empty)
        entry.requests += requests
        entry.responding += responding
    report = traffic_pb2.ActiveRequestReport(instances=merged.values())
    return sessions_pb2.StreamRequest(active_requests=report)
