"""Reports an instance that has calls, and has responded to none for unusually long.

The member then pings its server. All calls of a view share one timer.
"""

import time
from collections.abc import Callable

# A wait is overdue after a multiple of the slowest recent response, or after the minimum.
_OVERDUE_MIN = 0.25
_OVERDUE_FACTOR = 2
# Until a service has sent enough responses, its calls may be long polls.
_RESPONSES_MIN = 5
_OVERDUE_UNKNOWN = 60.0
_WINDOW = 60.0


class OverdueDetector:
    """The owner guards every method with one lock, and calls `check` when `schedule` asks."""

    def __init__(
        self, schedule: Callable[[float], object], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._schedule = schedule
        self._clock = clock
        self._is_scheduled = False
        self._waits: dict[str, float] = {}
        """The start of the wait for each instance."""
        # Only a response starts a new window, so the last two outlast an outage.
        self._slowest = self._previous_slowest = self._window_end = 0.0
        self._responses = 0

    def start_wait(self, instance_id: str) -> None:
        self._waits.setdefault(instance_id, self._clock())
        if not self._is_scheduled:
            self._is_scheduled = True
            self._schedule(_OVERDUE_MIN)

    def end_wait(self, instance_id: str) -> None:
        """Called when any call to the instance has its headers, or has ended."""
        self._waits.pop(instance_id, None)

    def add_response(self, latency: float) -> None:
        """Records the latency of a call that has not failed."""
        if (now := self._clock()) >= self._window_end:
            self._previous_slowest, self._slowest, self._window_end = (
                self._slowest,
                0,
                now + _WINDOW,
            )
        self._slowest = max(self._slowest, latency)
        self._responses += 1

    def check(self) -> list[str]:
        """Ends the waits that are overdue, and returns the IDs of their instances."""
        least = _OVERDUE_MIN if self._responses >= _RESPONSES_MIN else _OVERDUE_UNKNOWN
        limit = max(least, _OVERDUE_FACTOR * max(self._slowest, self._previous_slowest))
        cutoff = self._clock() - limit
        overdue = [instance_id for instance_id, since in self._waits.items() if since <= cutoff]
        for instance_id in overdue:
            del self._waits[instance_id]
        self._is_scheduled = bool(self._waits)
        if self._waits:
            self._schedule(min(_OVERDUE_MIN, min(self._waits.values()) - cutoff))
        return overdue
