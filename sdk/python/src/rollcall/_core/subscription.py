"""Resumable server streams, and the queue through which a watch reaches its consumer."""

import asyncio
import copy
import queue
from collections.abc import Callable
from typing import Any, ClassVar

from google.protobuf.message import Message

from ..errors import ClosedError, DeniedError, RollcallError, UnauthenticatedError
from ..model import Freshness
from . import limits
from .config import logger
from .engine import Engine, Quota, Resource
from .rpc import Channel, Stream
from .runtime import Backoff, wait_for_call


class ReopenError(Exception):
    """Ends a stream that the subscription opens again by itself."""


class Subscription(Resource):
    """A snapshot and all later changes. Subclasses assemble them, and call `_commit`."""

    close_phase = 2
    _quota = Quota(
        limits.SUBSCRIPTIONS_MAX, "views, values and watches", "close some, or watch a subtree"
    )
    _method: ClassVar[str]
    _response: ClassVar[type[Message]]

    def __init__(self, engine: Engine, subject: str) -> None:
        super().__init__(engine)
        self.is_loaded = False
        self.is_stale = True
        self.subject = subject
        self._revision = 0
        self._epoch = ""
        """The cluster epoch of `_revision`."""
        self._stream_epoch = ""
        self._is_member_stale = False
        self._is_partial = False
        """True between the chunks of a snapshot or a revision."""
        self._rejection: RollcallError | None = None
        self._backoff = Backoff()

    async def wait_until(self, predicate: Callable[[], bool], timeout: float, action: str) -> None:
        """Waits until the data is loaded and satisfies the predicate."""

        def is_done() -> bool:
            return self.is_loaded and predicate()

        await self._changed.wait_for(
            lambda: is_done() or self._rejection or self.ended.is_set(), timeout
        )
        if is_done():
            return
        if error := self.error or self._rejection:
            raise copy.copy(error)
        if self.ended.is_set():
            raise ClosedError(f"the watch of {self.subject} is closed")
        raise self.connection.create_timeout_error(action)

    def _create_request(self) -> Message:
        """Discards what an earlier stream has left incomplete, and returns the next request."""
        raise NotImplementedError

    def _handle_data(self, kind: str, message: Any) -> None:
        raise NotImplementedError

    def _on_freshness(self, event: Freshness) -> None:
        pass

    def _on_rejection(self, error: RollcallError) -> None:
        pass

    async def _wait_for_consumer(self) -> None:
        pass

    async def _run(self) -> None:
        while True:
            try:
                await self.connection.run_stream(self._open, self._handle)
            except ReopenError:
                await self._wait_for_consumer()
            except RollcallError as error:
                if isinstance(error, DeniedError | UnauthenticatedError):
                    self._record_rejection(error)
                elif not error.retryable and error.code != "WRONG_CLUSTER":
                    self.error = error
                    logger.error("the watch of %s has ended: %s", self.subject, error)
                    return
                self._set_stale(True)
            else:
                self._set_stale(True)
            await asyncio.sleep(self._backoff.take_delay())

    def _record_rejection(self, error: RollcallError) -> None:
        # The connection logs a rejection of the credentials.
        if isinstance(error, DeniedError) and not isinstance(self._rejection, DeniedError):
            logger.warning("cannot watch %s: %s; still trying", self.subject, error)
        self._rejection = error
        self._on_rejection(error)
        self._changed.notify()

    def _open(self, channel: Channel) -> Stream:
        self._is_member_stale = self._is_partial = False
        request = self._create_request()
        epoch = self._epoch if self._revision else ""
        return Stream(
            channel.open_data_channel(), self._method, request, self._response, epoch=epoch
        )

    def _handle(self, message: Any) -> None:
        self._stream_epoch = message.cluster_epoch or self._stream_epoch
        self._rejection = None
        kind = message.WhichOneof("kind")
        if kind == "stale":
            self._is_member_stale = True
            self._set_stale(True)
        elif kind in ("bookmark", "live"):
            self._is_member_stale = False
            is_same_history = self._revision and self._epoch == self._stream_epoch
            if is_same_history and not self._is_partial:
                self._commit(max(self._revision, getattr(message, kind)))
                self._set_stale(False)
        elif kind:
            self._handle_data(kind, message)

    def _commit(self, revision: int, *, is_snapshot: bool = False) -> None:
        """Records that everything up to the revision has been published."""
        self._revision, self._epoch = revision, self._stream_epoch
        self._is_partial = False
        self._backoff.reset()
        if is_snapshot and not self.is_loaded:
            self.is_stale, self.is_loaded = False, True
            self._set_stale(self._is_member_stale)
        self._changed.notify()

    def _restart(self) -> None:
        """Asks for a snapshot, after a change of a type that this version does not know."""
        self._revision = 0
        raise ReopenError

    def _set_stale(self, is_stale: bool) -> None:
        if self.is_loaded and self.is_stale != is_stale:
            self.is_stale = is_stale
            self._on_freshness(Freshness("stale" if is_stale else "live"))

    def _finish(self) -> None:
        self.is_stale = True
        super()._finish()


class Watch[E](Subscription):
    """A subscription whose events one thread or task consumes.

    If the consumer falls behind, the stream is closed, and resumed later from the last revision.
    """

    def __init__(self, engine: Engine, subject: str) -> None:
        super().__init__(engine, subject)
        self.is_abandoned = False
        """True once the consumer has closed the watch, which discards its backlog."""
        self._queue: queue.SimpleQueue[tuple[E | Freshness, int] | None] = queue.SimpleQueue()
        self._queued_bytes = 0
        self._taken_bytes = 0
        self._wakers: set[Callable[[], object]] = set()

    def take(self) -> E | Freshness | None:
        """Blocks until the next event. Returns None at the end."""
        if self.runtime.is_inherited:
            self.runtime.check_usable()
        item = None if self.is_abandoned else self._queue.get()
        if item is None:
            self._queue.put(None)
            if self.error:
                raise copy.copy(self.error)
            return None
        self._taken_bytes += item[1]
        return item[0]

    async def take_async(self) -> E | Freshness | None:
        while self._queue.empty() and not self.is_abandoned and not self.runtime.is_inherited:
            await wait_for_call(self._wakers, lambda: not self._queue.empty())
        return self.take()

    def _emit(self, event: E | Freshness, size: int = 0) -> None:
        size += limits.EVENT_OVERHEAD_BYTES
        self._queued_bytes += size
        self._put((event, size))

    def _put(self, item: tuple[E | Freshness, int] | None) -> None:
        self._queue.put(item)
        for wake in self._wakers.copy():
            wake()

    def _handle(self, message: Any) -> None:
        super()._handle(message)
        if self._queued_bytes - self._taken_bytes > limits.WATCH_BACKLOG_BYTES_MAX:
            raise ReopenError

    async def _wait_for_consumer(self) -> None:
        while self._queued_bytes - self._taken_bytes > limits.WATCH_BACKLOG_BYTES_MAX / 2:
            await asyncio.sleep(0.1)

    def _on_freshness(self, event: Freshness) -> None:
        self._emit(event)

    def _on_rejection(self, error: RollcallError) -> None:
        # A watch that has never worked fails, so that its consumer does not hang.
        if not self.is_loaded:
            self.error = error
            self._cancel()

    def _finish(self) -> None:
        self._put(None)
        super()._finish()
