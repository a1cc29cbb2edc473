"""Leased places on the streams of `Coordination`: locks, permits, leadership and ephemeral nodes.

Nothing that a client holds passes on until the lease has ended by the client's own clock.
"""

import asyncio
import copy
import os
import time
from collections.abc import Callable
from typing import Any, ClassVar

from google.protobuf.message import Message

from ..errors import ClosedError, InvalidArgumentError, LockHeldError, RollcallError
from ..v1 import coordination_pb2 as pb
from . import limits
from .config import logger
from .engine import Engine, Quota, Resource
from .rpc import Channel, Stream
from .runtime import Backoff, Flag, read_clock

_GONE_CODES = ("SESSION_EXPIRED", "NO_NODE")
# These fail a new place, but one that has worked waits for a new token or for free storage.
_PASSING_CODES = ("UNAUTHENTICATED", "QUOTA_EXCEEDED")
_RENEWAL_INTERVAL = limits.LEASE_TIMEOUT / 5


class Grant:
    """The right to work under one fencing token. Once it is lost, it stays lost."""

    def __init__(self, lease: Lease, fencing_token: int) -> None:
        self.lease = lease
        self.fencing_token = fencing_token
        self.lost = Flag()

    def is_lost(self) -> bool:
        """Also checks the clock, because the timer may not have run yet after a pause."""
        if self.lease.runtime.is_inherited:
            return True
        if not self.lost.is_set() and not self.lease.is_valid():
            self.lost.set()
        return self.lost.is_set()


class Lease(Resource):
    """One place, which is renewed and moves between members until it is left."""

    _quota = Quota(
        limits.LEASES_MAX,
        "locks, waits for locks, ephemeral nodes and groups",
        "release some, or share keys in a group",
    )
    _method: ClassVar[str]
    _request: ClassVar[Callable[..., Message]]
    _response: ClassVar[type[Message]]

    def __init__(self, engine: Engine, path: str) -> None:
        super().__init__(engine)
        self.path = path
        self._secret = os.urandom(32)
        self._expires_at = 0.0
        self._expiry_timer: asyncio.TimerHandle | None = None
        self._epoch = ""
        self._stream: Stream | None = None
        self._has_place = False
        """True once a member may know the secret."""
        self._has_response = False
        self._is_renewing = True
        self._is_leaving = False
        self._backoff = Backoff()

    def is_valid(self) -> bool:
        return read_clock() < self._expires_at

    def _create_first_request(self, lease: pb.LeaseRequest) -> Message:
        raise NotImplementedError

    def _handle_state(self, response: Any) -> None:
        raise NotImplementedError

    def _on_loss(self, cause: str) -> None:
        """Stops the work, because it may no longer be exclusive."""
        raise NotImplementedError

    async def _run(self) -> None:
        """Keeps the place until `_leave` or `_stop_renewing`, and leaves it after `_leave`."""
        keeping = self.runtime.spawn(self._keep())
        try:
            while not await self._changed.wait_for(
                lambda: self._is_leaving or not self._is_renewing, _RENEWAL_INTERVAL
            ):
                self._check_expiry()
                self._send(lease=self._create_renewal())
            if not self._is_renewing:
                keeping.cancel()
                await asyncio.wait([keeping])
                await self._changed.wait_for(lambda: self._is_leaving)
                keeping = self.runtime.spawn(self._keep())
            if self._has_place:
                self._send(lease=pb.LeaseRequest(leave=True))
                await asyncio.wait([keeping], timeout=limits.LEASE_TIMEOUT)
        finally:
            if not self.runtime.is_inherited:
                keeping.cancel()

    async def _keep(self) -> None:
        while self._has_place or not self._is_leaving:
            try:
                await self.connection.run_stream(self._open, self._handle)
                if self._is_leaving:
                    return
            except RollcallError as error:
                can_retry = self._has_response and error.code in _PASSING_CODES
                if not error.retryable and not can_retry:
                    if self._is_leaving:
                        return
                    if error.code not in _GONE_CODES:
                        self.error = error
                        self._stop_renewing()
                        return self._on_loss(str(error))
                    self._secret, self._has_place = os.urandom(32), False
                    self._on_loss(str(error))
            finally:
                self._stream = None
            await asyncio.sleep(self._backoff.take_delay())

    def _open(self, channel: Channel) -> Stream:
        lease = self._create_renewal()
        lease.secret, lease.label = self._secret, self.connection.label
        lease.leave = self._is_leaving
        self._has_place = True
        request = self._create_first_request(lease)
        self._stream = Stream(channel, self._method, request, self._response, is_duplex=True)
        return self._stream

    def _create_renewal(self) -> pb.LeaseRequest:
        # The number is the time of sending, so a response says when the lease began.
        return pb.LeaseRequest(renewal=int(read_clock() * 1e6))

    def _send(self, **fields: Message) -> None:
        if self._stream:
            self._stream.send(type(self)._request(**fields))

    def _handle(self, response: Any) -> None:
        if self._is_leaving or not self._is_renewing:
            return
        self._has_response = True
        self._backoff.reset()
        self._check_expiry()
        previous_epoch, self._epoch = self._epoch, response.cluster_epoch or self._epoch
        if previous_epoch not in ("", self._epoch):
            self._on_loss("the cluster was restored or replaced")
        expires_at = response.lease.renewal / 1e6 + response.lease.duration_ms / 1e3
        if expires_at > max(self._expires_at, read_clock()):
            self._expires_at = expires_at
            self._schedule_expiry()
        self._handle_state(response)
        self._changed.notify()

    def _schedule_expiry(self) -> None:
        if self._expiry_timer:
            self._expiry_timer.cancel()
        delay = self._expires_at - read_clock() + 0.001
        self._expiry_timer = self.runtime.loop.call_later(delay, self._check_expiry)

    def _check_expiry(self) -> None:
        if self._expires_at and not self.is_valid():
            self._expires_at = 0
            self._on_loss("no member has renewed the lease in time")

    def _stop_renewing(self) -> None:
        self._is_renewing = False
        self._changed.notify()

    def _leave(self) -> None:
        self._is_leaving = True
        self._changed.notify()

    async def _wait_until_left(self) -> None:
        """Waits briefly for the confirmation. Without one, the place ends with its lease."""
        await self._changed.wait_for(self.ended.is_set, limits.SILENCE_MAX + 1)

    def _finish(self) -> None:
        self._expires_at = 0
        if self._expiry_timer:
            self._expiry_timer.cancel()
        super()._finish()


class Hold(Lease):
    """A lock, a permit, leadership or an ephemeral node, from the wait until the release."""

    _method = "Coordination/Hold"
    _request = pb.HoldRequest
    _response = pb.HoldResponse

    def __init__(self, engine: Engine, request: pb.HoldRequest, owner: object, is_block: bool):
        super().__init__(engine, request.path)
        self.grant: Grant | None = None
        self.node = ""
        self.is_released = False
        self.loss_cause: str | None = None
        self._first_request = request
        self._owner = owner
        """The thread or task that has asked for the hold."""
        self._is_block = is_block
        """True if the owner works in a `with` block, at whose end it releases the hold."""
        self._is_blocked = False
        if request.kind == pb.HOLD_KIND_NODE:
            self.close_phase = 2

    async def acquire(self, timeout: float | None) -> Grant:
        """Waits for the grant. A timeout of 0 waits only for the member's first response."""
        self._check_reentry()
        await self._changed.wait_for(
            lambda: (
                self.grant or self.error or self._is_over() or (timeout == 0 and self._is_blocked)
            ),
            self.engine.get_deadline(None) - time.monotonic() if timeout == 0 else timeout,
        )
        if self.grant:
            return self.grant
        if self.error or self._is_over():
            raise copy.copy(self.error) or ClosedError("the client is closed")
        if not self._is_blocked or not self._stream:
            raise self.connection.create_timeout_error(f"acquire {self.path}")
        await self.release()
        raise LockHeldError(f"{self.path} is held", reason="LOCK_HELD", retryable=True)

    async def release(self) -> None:
        """Leaves the queue. The work must have returned."""
        self.abandon()
        await self._wait_until_left()

    def abandon(self) -> None:
        self.is_released = True
        if self.grant:
            self.grant.lost.set()
        self._leave()

    async def close(self, closer: object = None) -> None:
        if self.grant and self._first_request.kind != pb.HOLD_KIND_NODE:
            self.grant.lost.set()
            # The owner cannot release while it waits for the close, and its work may go on.
            timeout = 0 if closer is self._owner else limits.SHUTDOWN_TIMEOUT
            if not await self._changed.wait_for(lambda: self._is_leaving, timeout):
                logger.warning(
                    "%s was not released before the close; it ends with its lease", self.path
                )
                return
        await self.release()

    def _is_over(self) -> bool:
        return self._is_leaving or self.ended.is_set()

    def _check_reentry(self) -> None:
        if not self._is_block or self._first_request.limit > 1:
            return
        for other in self.engine.resources:
            if not isinstance(other, Hold) or other is self or other._is_leaving:
                continue
            if other._is_block and other._owner is self._owner and other.path == self.path:
                text = f"this thread or task already holds {self.path}, which is not reentrant"
                raise InvalidArgumentError(text, reason="DEADLOCK")

    def _create_first_request(self, lease: pb.LeaseRequest) -> Message:
        request = pb.HoldRequest(lease=lease, heartbeat_interval_ms=limits.HEARTBEAT_MS)
        request.MergeFrom(self._first_request)
        return request

    def _handle_state(self, response: pb.HoldResponse) -> None:
        if self.grant is None:
            self._is_blocked = not response.is_holding
            if response.is_holding and self.is_valid() and not self.engine.is_closing:
                self.grant, self.node = Grant(self, response.fencing_token), response.node
        elif response.fencing_token != self.grant.fencing_token:
            # The old place is gone, and the new one would only block the queue.
            self._on_loss("its session has ended")
            self._leave()
        elif not response.is_holding:
            self._on_loss("another client holds it")

    def _on_loss(self, cause: str) -> None:
        self._is_blocked = False
        if self.grant and not self._is_leaving and self.loss_cause is None:
            logger.warning("lost %s: %s", self.path, cause)
            self.loss_cause = cause
            self.grant.lost.set()
            self._stop_renewing()
            if self._first_request.kind == pb.HOLD_KIND_NODE:
                self._leave()

    def _finish(self) -> None:
        if self.grant:
            self.grant.lost.set()
        super()._finish()
