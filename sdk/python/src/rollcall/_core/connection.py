"""Chooses the member that a client uses, and fails over.

One stream without a session shows that the member is alive, lists the other members, and carries
the call reports. When it ends, all streams on its channel reopen on the next member.
"""

import asyncio
import copy
import random
import time
from collections.abc import Callable
from typing import Any

from google.protobuf.message import Message

from ..errors import (
    ClosedError,
    DeadlineError,
    RollcallError,
    UnauthenticatedError,
    UnavailableError,
)
from ..v1 import sessions_pb2
from . import limits
from .config import Config, format_label, logger
from .reports import Reporter
from .rpc import Channel, Stream
from .runtime import Backoff, Notifier, Runtime


class Connection:
    def __init__(self, runtime: Runtime, config: Config) -> None:
        self.runtime = runtime
        self.config = config
        self.reporter = Reporter()
        self.label = format_label()
        self._current: Channel | None = None
        self._stream: Stream | None = None
        self._changed = Notifier()
        self._learned: list[str] = []
        self._epoch = ""
        self._foreign: set[str] = set()
        """The endpoints that have answered for another cluster epoch."""
        self._lost_at = time.monotonic()
        self._error: RollcallError | None = None
        self._rejection: UnauthenticatedError | None = None
        self._warnings: set[str] = set()
        self._is_closing = False

    async def get_channel(self, timeout: float | None = None) -> Channel:
        """Waits for a member. Raises if one rejects the credentials meanwhile."""
        earlier = self._rejection
        await self._changed.wait_for(
            lambda: self._current or self._rejection is not earlier, timeout
        )
        if self._current:
            return self._current
        if self._rejection and self._rejection is not earlier:
            raise copy.copy(self._rejection)
        raise self.create_timeout_error("reach the cluster")

    def create_timeout_error(self, action: str) -> RollcallError:
        if self._current:
            return DeadlineError(f"could not {action} in time", retryable=True)
        cause = self._error or f"no response from {', '.join(self.config.endpoints)}"
        return UnavailableError(f"could not {action}: {cause}", retryable=True)

    def report_failure(self, channel: Channel, error: RollcallError) -> None:
        """Leaves the channel's member if the error is the member's fault."""
        if isinstance(error, UnavailableError) and channel is self._current:
            self._current = None
            channel.retire()

    def send_signal(self, service: str, instance_id: str, kind: str) -> None:
        """Sends a signal about an instance at once, or drops it."""
        if self._current and self._stream:
            signal = sessions_pb2.InstanceSignal(service=service, id=instance_id, kind=kind)
            self._stream.send(sessions_pb2.StreamRequest(signals=[signal]))

    async def run_stream(
        self, open_stream: Callable[[Channel], Stream], handle: Callable[[Any], None]
    ) -> None:
        """Runs one stream on the current member until it ends."""
        channel = await self.get_channel()
        stream = open_stream(channel)
        try:
            await stream.run(handle)
        except RollcallError as error:
            self.report_failure(channel, error)
            raise
        finally:
            stream.cancel()

    async def call[R: Message](
        self, method: str, request: Message, response: type[R], deadline: float, *, is_write: bool
    ) -> R:
        """Makes a unary call. It never resends a write whose outcome is unknown."""
        backoff = Backoff()
        while True:
            channel = await self.get_channel(deadline - time.monotonic())
            try:
                timeout = deadline - time.monotonic()
                if timeout <= 0:
                    raise self.create_timeout_error(f"send {method}")
                data = channel.open_data_channel()
                return await data.call(method, request, response, timeout, is_write=is_write)
            except asyncio.CancelledError:
                if self.runtime.is_stopped and is_write:
                    raise ClosedError("the client is closed", outcome="unknown") from None
                raise
            except RollcallError as error:
                if error.code == "UNAVAILABLE":
                    self.report_failure(channel, error)
                delay = max(error.retry_after, backoff.take_delay())
                if not error.retryable or error.outcome == "unknown":
                    raise
                if time.monotonic() + delay >= deadline:
                    raise
            await asyncio.sleep(delay)

    async def run(self) -> None:
        """Keeps a member until it is cancelled."""
        backoff, endpoint = Backoff(), ""
        tried: set[str] = set()
        while not self._is_closing:
            known = {*self.config.endpoints, *self._learned}
            if known <= tried:
                tried.clear()
                await asyncio.sleep(backoff.take_delay())
            # The member that failed last is the least likely to work.
            endpoint = random.choice(list(known - tried - {endpoint} or known - tried))
            started_at = time.monotonic()
            if await self._use(endpoint) and time.monotonic() - started_at > limits.SILENCE_MAX:
                backoff.reset()
                tried.clear()
            tried.add(endpoint)

    async def flush(self) -> None:
        """Sends the last call report, and waits briefly until the member has it."""
        self._is_closing = True
        if self._current and self._stream and (report := self.reporter.take_last()):
            self._stream.send(report)
            self._stream.send(None)
            await self._changed.wait_for(lambda: not self._current, 1)

    async def _use(self, endpoint: str) -> bool:
        """Runs the stream at one member until it ends. Returns whether the member had responded."""
        channel = Channel(self.runtime, self.config, endpoint)
        request = sessions_pb2.StreamRequest(
            heartbeat_interval_ms=limits.HEARTBEAT_MS, label=self.label
        )
        reporting: asyncio.Task[None] | None = None

        def handle(message: sessions_pb2.StreamResponse) -> None:
            nonlocal reporting
            self._read_items(message, endpoint)
            if reporting is None:
                self._adopt(channel, message.cluster_epoch)
                reporting = self.runtime.spawn(self.reporter.run(stream.send))

        try:
            self._stream = stream = Stream(
                channel,
                "Sessions/Stream",
                request,
                sessions_pb2.StreamResponse,
                epoch="" if self._may_change_cluster(endpoint) else self._epoch,
                is_duplex=True,
            )
            await stream.run(handle)
        except RollcallError as error:
            self._record_failure(endpoint, error, was_current=reporting is not None)
        finally:
            if not self.runtime.is_inherited:
                self._current = None
                if reporting:
                    reporting.cancel()
                    self._lost_at = time.monotonic()
                channel.retire()
                self._changed.notify()
        return reporting is not None

    def _read_items(self, message: sessions_pb2.StreamResponse, endpoint: str) -> None:
        for item in message.items:
            if item.HasField("members"):
                self._learned = list(filter(self.config.can_use, item.members.addresses))
            elif item.HasField("stale") and not item.stale.cluster_wide:
                raise UnavailableError(f"{endpoint} is cut off from its cluster", retryable=True)

    def _adopt(self, channel: Channel, epoch: str) -> None:
        if self._warnings:
            logger.info("connected to %s", channel.endpoint)
        self._current, self._epoch, self._error = channel, epoch, None
        self._warnings.clear()
        self._foreign.clear()
        self._changed.notify()

    def _may_change_cluster(self, endpoint: str) -> bool:
        # A learned address can pass to another cluster, so only a configured one counts.
        if endpoint not in self.config.endpoints or endpoint not in self._foreign:
            return False
        is_overdue = time.monotonic() - self._lost_at > limits.EPOCH_TIMEOUT
        return is_overdue or self._foreign.issuperset(self.config.endpoints)

    def _record_failure(self, endpoint: str, error: RollcallError, *, was_current: bool) -> None:
        self._error = error
        logger.debug("leaving %s: %s", endpoint, error)
        if error.code == "WRONG_CLUSTER":
            self._foreign.add(endpoint)
        # A stream also ends when its token was rotated, so only a new one proves a rejection.
        if was_current:
            return
        if isinstance(error, UnauthenticatedError):
            self._rejection = error
            self._warn_once(error.code, f"the cluster rejects this client's credentials: {error}")
        elif time.monotonic() - self._lost_at > limits.OUTAGE_WARNING_DELAY:
            self._warn_once("outage", f"no member is reachable: {error}")

    def _warn_once(self, kind: str, text: str) -> None:
        if kind not in self._warnings:
            self._warnings.add(kind)
            logger.warning("%s (%s); still trying", text, self._error and self._error.code)
