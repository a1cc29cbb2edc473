"""A participant of a group. It starts and stops keys as the member orders, and confirms each stop.

A token is never run again once it has stopped, which makes a confirmation safe however late it is.
"""

import asyncio
import itertools
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from google.protobuf.message import Message

from ..errors import ClosedError, InvalidArgumentError
from ..v1 import coordination_pb2 as pb
from . import limits
from .config import logger
from .engine import Engine
from .lease import Grant, Lease
from .runtime import Backoff, Callback, resolve
from .tree import encode_data

type _KeyToken = tuple[str, int]

_RETRY_DELAY_MAX = 30.0


@dataclass
class _Job:
    grant: Grant
    call: Callback | None = None


def parse_keys(keys: Iterable[str]) -> list[str]:
    if isinstance(keys, str):
        raise InvalidArgumentError(f"the keys must be a list, got the string {keys!r}")
    return list(pb.KeyOffer(keys=dict.fromkeys(keys)).keys)


def create_request(path: str, keys: Iterable[str], value: str | bytes) -> pb.ParticipateRequest:
    offer = pb.ShareRequest(offer=pb.KeyOffer(keys=parse_keys(keys)))
    return pb.ParticipateRequest(path=path, value=encode_data(value), keys=offer)


class Participant(Lease):
    _method = "Coordination/Participate"
    _request = pb.ParticipateRequest
    _response = pb.ParticipateResponse

    def __init__(
        self,
        engine: Engine,
        request: pb.ParticipateRequest,
        work: Callable[[str, Grant], object],
        app_loop: asyncio.AbstractEventLoop | None,
    ) -> None:
        super().__init__(engine, request.path)
        self._value = request.value
        self._keys = list(request.keys.offer.keys)
        self._work = work
        self._app_loop = app_loop
        self._jobs: dict[_KeyToken, _Job] = {}
        self._last_tasks: dict[str, asyncio.Task[None]] = {}
        """The latest job of each key, which the next one waits for."""
        self._stopped: dict[_KeyToken, int] = {}
        """The tokens that have stopped, with the sequence number of their confirmation."""
        self._failing: dict[str, str] = {}
        self._sequence = 0
        self._outbox: pb.ShareRequest | None = None
        self._is_closing = False
        self._write_error = ""

    async def set_keys(self, keys: list[str]) -> None:
        if self._is_closing or self.ended.is_set():
            raise self.error or ClosedError(f"the share of {self.path} is closed")
        self._offer(keys)

    async def close(self, closer: object = None) -> None:
        self._begin_close()
        # A function that closes its own share or client cannot wait for itself.
        if any(job.call and job.call.owner is closer for job in self._jobs.values()):
            return
        if await self._changed.wait_for(lambda: not self._jobs, limits.SHUTDOWN_TIMEOUT):
            await self._wait_until_left()
        else:
            keys = ", ".join(key for key, _ in itertools.islice(self._jobs, 10))
            logger.warning("the work for %s in %s has not returned in time", keys, self.path)

    def _begin_close(self) -> None:
        if self._is_closing:
            return
        self._is_closing = True
        self._offer([])
        self._stop_jobs(self._jobs)
        if not self._jobs:
            self._leave()

    def _offer(self, keys: list[str]) -> None:
        self._keys = keys
        self._get_outbox().offer.CopyFrom(pb.KeyOffer(keys=keys))

    def _create_first_request(self, lease: pb.LeaseRequest) -> Message:
        self._sequence += 1
        self._outbox = None
        keys = pb.ShareRequest(
            offer=pb.KeyOffer(keys=self._keys),
            stopped=[pb.KeyToken(key=key, fencing_token=token) for key, token in self._stopped],
            failing=self._encode_failing(),
            sequence=self._sequence,
        )
        return pb.ParticipateRequest(
            path=self.path,
            value=self._value,
            lease=lease,
            keys=keys,
            heartbeat_interval_ms=limits.HEARTBEAT_MS,
        )

    def _get_outbox(self) -> pb.ShareRequest:
        """Returns the request that is sent at the end of this iteration of the loop."""
        if self._outbox is None:
            self._sequence += 1
            self._outbox = pb.ShareRequest(sequence=self._sequence)
            self.runtime.loop.call_soon(self._flush)
        return self._outbox

    def _flush(self) -> None:
        request, self._outbox = self._outbox, None
        if request is not None and not self._is_leaving:
            self._send(keys=request)

    def _handle_state(self, response: pb.ParticipateResponse) -> None:
        if not response.HasField("keys"):
            return
        orders = response.keys
        if orders.error.code and orders.error.code != self._write_error:
            logger.warning("cannot move the keys of %s: %s", self.path, orders.error.message)
        self._write_error = orders.error.code
        starts = [(it.key, it.fencing_token) for it in orders.start]
        stops = [(it.key, it.fencing_token) for it in (*orders.stop, *orders.lost)]
        named = {*starts, *stops}
        self._stop_jobs(stops)
        if orders.is_complete:
            self._stop_jobs(self._jobs.keys() - named)
        for key_token in starts:
            if key_token in self._stopped or (self._is_closing and key_token not in self._jobs):
                self._confirm(key_token)
            elif key_token not in self._jobs:
                self._start_job(key_token)
        if orders.applied:
            self._stopped = {
                key_token: sequence
                for key_token, sequence in self._stopped.items()
                if sequence > orders.applied or key_token in named
            }

    def _check_expiry(self) -> None:
        self._close_without_loop()
        super()._check_expiry()

    def _close_without_loop(self) -> None:
        """Closes the share if the application's loop is closed, because no work can run then."""
        if self._app_loop and self._app_loop.is_closed():
            for call in filter(None, (job.call for job in self._jobs.values())):
                resolve(call.ended)
            self._begin_close()

    def _on_loss(self, cause: str) -> None:
        if self.error:
            logger.error("the share of %s has ended: %s", self.path, cause)
            return self._begin_close()
        if self._jobs:
            logger.warning("lost the keys of %s: %s", self.path, cause)
        self._stop_jobs(self._jobs)

    def _start_job(self, key_token: _KeyToken) -> None:
        key, token = key_token
        self._jobs[key_token] = job = _Job(Grant(self, token))
        earlier = self._last_tasks.get(key)
        self._last_tasks[key] = self.runtime.spawn(self._run_job(key, job, earlier))

    def _stop_jobs(self, key_tokens: Iterable[_KeyToken]) -> None:
        for key_token in key_tokens:
            if job := self._jobs.get(key_token):
                job.grant.lost.set()
            else:
                self._confirm(key_token)

    def _confirm(self, key_token: _KeyToken) -> None:
        outbox = self._get_outbox()
        outbox.stopped.add(key=key_token[0], fencing_token=key_token[1])
        self._stopped[key_token] = outbox.sequence

    async def _run_job(self, key: str, job: _Job, earlier: asyncio.Task[None] | None) -> None:
        grant, backoff = job.grant, Backoff(0.2, _RETRY_DELAY_MAX)

        def call_work() -> object:
            # The thread or task can start late, so it checks the lease itself.
            if not grant.is_lost():
                return self._work(key, grant)
            return asyncio.sleep(0) if self._app_loop else None

        if earlier:
            await asyncio.wait([earlier])
        while not grant.is_lost():
            started_at = time.monotonic()
            job.call = call = Callback(call_work, self._app_loop, on_thread=False)
            grant.lost.listeners.add(call.cancel)
            if key in self._failing:
                await asyncio.wait([call.ended], timeout=_RETRY_DELAY_MAX)
                if not call.ended.done():
                    self._set_failure(key, None)
            await call.ended
            grant.lost.listeners.discard(call.cancel)
            if isinstance(call.error, asyncio.CancelledError):
                # Either the key must stop, or the application cancels all tasks before it exits.
                await grant.lost.wait_async(backoff.take_delay())
                self._close_without_loop()
                continue
            if call.error is None:
                self._set_failure(key, None)
                await grant.lost.wait_async()
                break
            logger.error("the work for %s in %s has failed", key, self.path, exc_info=call.error)
            # Operators see this text, and the message of an exception may have secrets.
            self._set_failure(key, type(call.error).__name__)
            if time.monotonic() - started_at > _RETRY_DELAY_MAX:
                backoff.reset()
            await grant.lost.wait_async(backoff.take_delay())
        self._end_job(key, grant)

    def _end_job(self, key: str, grant: Grant) -> None:
        del self._jobs[key, grant.fencing_token]
        if self._last_tasks.get(key) is asyncio.current_task():
            del self._last_tasks[key]
        self._set_failure(key, None)
        self._confirm((key, grant.fencing_token))
        if self._is_closing and not self._jobs:
            self._leave()

    def _set_failure(self, key: str, error: str | None) -> None:
        if self._failing.get(key) == error:
            return
        if error is None:
            del self._failing[key]
        else:
            self._failing[key] = error
        self._get_outbox().failing.CopyFrom(self._encode_failing())

    def _encode_failing(self) -> pb.KeyFailures:
        failures = itertools.islice(self._failing.items(), limits.FAILING_KEYS_MAX)
        return pb.KeyFailures(keys=[pb.KeyFailure(key=key, error=text) for key, text in failures])
