"""Unary calls and streams with heartbeats, as coroutines.

They use the threaded API of grpcio. `grpc.aio` has one poller for the whole process, which does not
survive a fork, and which misbehaves if the application uses it on a second loop.
"""

import asyncio
import contextlib
import queue
import threading
from collections.abc import Callable, Iterator
from typing import Any

import grpc
from google.protobuf.message import DecodeError, Message

from ..errors import RollcallError, UnavailableError, get_error_class
from ..v1 import errors_pb2
from . import limits
from .config import Config
from .runtime import Runtime, resolve

_CHANNEL_OPTIONS = [
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),
    ("grpc.service_config_disable_resolution", 1),
    # Channels would otherwise share a connection, along with its backoff and its certificates.
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.max_receive_message_length", limits.MESSAGE_BYTES_MAX),
]
# The error codes for a status without the member's details, as from grpcio or a proxy.
_STATUS_CODES = {
    grpc.StatusCode.DEADLINE_EXCEEDED: "TIMEOUT",
    grpc.StatusCode.UNIMPLEMENTED: "UNIMPLEMENTED",
    grpc.StatusCode.UNAUTHENTICATED: "UNAUTHENTICATED",
}
_TICK = 0.5


class Channel:
    """One connection to one member."""

    def __init__(self, runtime: Runtime, config: Config, endpoint: str) -> None:
        self.runtime = runtime
        self.config = config
        self.endpoint = endpoint
        self.streams: set[Stream] = set()
        self.is_retired = False
        self.control: Channel | None = None
        """On a data channel: the channel that shows whether the member is alive."""
        self._data: Channel | None = None
        self._reads: set[Any] = set()
        self._writes: set[Any] = set()
        target, credentials = f"dns:///{endpoint}", config.read_credentials()
        self.grpc = (
            grpc.secure_channel(target, credentials, _CHANNEL_OPTIONS)
            if credentials
            else grpc.insecure_channel(target, _CHANNEL_OPTIONS)
        )
        runtime.pollers.add(self._hold_poller)

    def open_data_channel(self) -> Channel:
        """Returns a second connection, so that large values delay no heartbeat and no renewal."""
        if self._data is None and not self.is_retired:
            self._data = Channel(self.runtime, self.config, self.endpoint)
            self._data.control = self
        return self._data or self

    def create_left_error(self) -> RollcallError:
        return UnavailableError(f"the client has left {self.endpoint}", retryable=True)

    def may_be_congested(self) -> bool:
        """Returns whether another call or stream may be delaying the messages of a data channel."""
        is_busy = self._reads or self._writes or any(it.time_left > 0 for it in self.streams)
        return bool(self.control and is_busy)

    async def call[R: Message](
        self, method: str, request: Message, response: type[R], timeout: float, *, is_write: bool
    ) -> R:
        if self.is_retired:
            raise self.create_left_error()
        stub: Any = self.grpc.unary_unary(f"/rollcall.v1.{method}")
        ended: asyncio.Future[None] = self.runtime.loop.create_future()
        call = stub.future(request.SerializeToString(), timeout, self.config.read_metadata())
        calls = self._writes if is_write else self._reads
        calls.add(call)
        call.add_done_callback(lambda _: self.runtime.post(lambda: resolve(ended)))
        try:
            await ended
            if call.code() != grpc.StatusCode.OK:
                raise _to_error(call, self.endpoint, is_write=is_write)
            return response.FromString(call.result())
        finally:
            calls.discard(call)
            if not self.runtime.is_inherited:
                call.cancel()
                if self.is_retired and not self._writes:
                    self.close()

    def retire(self) -> None:
        """Ends streams and reads. Writes finish first, because their outcome would be unknown."""
        self.is_retired = True
        if self._data:
            self._data.retire()
        for stream in list(self.streams):
            stream.cancel()
        for call in self._reads:
            call.cancel()
        if not self._writes:
            self.close()

    def close(self) -> None:
        self.is_retired = True
        if not self.runtime.is_inherited:
            self.runtime.pollers.discard(self._hold_poller)
            self.grpc.close()

    def _hold_poller(self, resumed: threading.Event) -> None:
        """Holds grpcio's polling thread in the callback of a call that is cancelled at once."""
        caller = threading.current_thread()
        results: queue.SimpleQueue[bool] = queue.SimpleQueue()

        def hold(_: object) -> None:
            # The callback of a call that has already ended runs on the calling thread.
            results.put(is_poller := threading.current_thread() is not caller)
            if is_poller:
                resumed.wait()

        stub: Any = self.grpc.unary_unary("/grpc.health.v1.Health/Check")
        while not resumed.is_set():
            call = stub.future(b"", wait_for_ready=True)
            call.add_done_callback(hold)
            call.cancel()
            if results.get():
                return


class Stream:
    """A streaming call, which passes each message but the heartbeats to a function on the loop.

    Silence is counted in timer ticks, so a pause of this process does not count against the member.
    """

    def __init__(
        self,
        channel: Channel,
        method: str,
        request: Message,
        response: type[Message],
        *,
        epoch: str = "",
        is_duplex: bool = False,
    ) -> None:
        if channel.is_retired:
            raise channel.create_left_error()
        self._channel = channel
        self._runtime = channel.runtime
        self._response = response
        self._handle: Callable[[Any], None] | None = None
        self._ended: asyncio.Future[None] = self._runtime.loop.create_future()
        self._error: Exception | None = None
        self.time_left = limits.SILENCE_MAX
        self._requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        open_stub: Any = channel.grpc.stream_stream if is_duplex else channel.grpc.unary_stream
        stub = open_stub(f"/rollcall.v1.{method}", response_deserializer=self._deliver)
        first = request.SerializeToString()
        reader = threading.Thread(target=self._read, name="rollcall-stream", daemon=True)
        self._call: Any = None
        try:
            self._call = stub(
                self._list_requests(first) if is_duplex else first,
                metadata=channel.config.read_metadata(epoch),
            )
            reader.start()
        except RuntimeError as error:
            # The process is out of threads, which must not end a task that runs forever.
            self.cancel()
            text = f"cannot open a stream: {error}"
            raise RollcallError(text, code="OVERLOADED", retryable=True) from error
        channel.streams.add(self)
        self._runtime.helper_threads.add(reader)

    async def run(self, handle: Callable[[Any], None]) -> None:
        """Handles messages until the stream ends. It stays open after a hang, until `cancel`."""
        self._handle = handle
        self._tick()
        await self._ended
        if self._error is not None:
            raise self._error

    def send(self, request: Message | None) -> None:
        """Sends a request. None half-closes the stream."""
        self._requests.put(None if request is None else request.SerializeToString())

    def cancel(self) -> None:
        if self._runtime.is_inherited:
            return
        self._channel.streams.discard(self)
        self._end(self._channel.create_left_error())
        if self._call is not None:
            self._call.cancel()
        self._requests.put(None)

    def _tick(self) -> None:
        if self.time_left <= 0 and (
            self.time_left <= -limits.CONGESTION_MAX or not self._channel.may_be_congested()
        ):
            text = f"{self._channel.endpoint} sends no heartbeats: it is unreachable, hung, "
            self._end(UnavailableError(text + "or of release 0.2", retryable=True))
        elif not self._ended.done():
            self.time_left -= _TICK
            self._runtime.loop.call_later(_TICK, self._tick)

    def _list_requests(self, first: bytes) -> Iterator[bytes]:
        yield first
        while (request := self._requests.get()) is not None:
            yield request

    def _deliver(self, data: bytes) -> bool:
        # As the deserializer, this runs on grpcio's polling thread, which saves a thread switch.
        self._runtime.post(lambda: self._receive(data))
        return True

    def _read(self) -> None:
        error, thread = None, threading.current_thread()
        try:
            for _ in self._call:
                pass
        except grpc.RpcError:
            error = _to_error(self._call, self._channel.endpoint, is_write=False)
        except ValueError:
            error = self._channel.create_left_error()
        self._runtime.post(lambda: self._end(error))
        self._runtime.post(lambda: self._runtime.helper_threads.discard(thread))

    def _receive(self, data: bytes) -> None:
        if self._ended.done() or self._handle is None:
            return
        try:
            message: Any = self._response.FromString(data)
            self.time_left = limits.SILENCE_MAX
            if message.HasField("heartbeat"):
                size = message.heartbeat.next_message_bytes
                self.time_left += size / limits.SLOWEST_BYTES_PER_SECOND
            else:
                self._handle(message)
        except DecodeError:
            text = f"{self._channel.endpoint} sent an invalid message; check the endpoints"
            self._end(UnavailableError(text, retryable=True))
        except Exception as error:
            self._end(error)

    def _end(self, error: Exception | None) -> None:
        if not self._ended.done():
            self._error = error
            resolve(self._ended)


def _to_error(call: Any, endpoint: str, *, is_write: bool) -> RollcallError:
    for name, value in call.trailing_metadata() or ():
        if name == "rollcall-error-bin":
            with contextlib.suppress(DecodeError):
                return _parse_error(errors_pb2.ErrorDetail.FromString(value), is_write=is_write)
    code = _STATUS_CODES.get(call.code(), "UNAVAILABLE")
    return get_error_class(code)(
        f"the call to {endpoint} failed: {call.details()}",
        code=code,
        retryable=code in ("TIMEOUT", "UNAVAILABLE"),
        outcome="unknown" if is_write else "not-applied",
    )


def _parse_error(detail: errors_pb2.ErrorDetail, *, is_write: bool) -> RollcallError:
    is_unknown = is_write and detail.outcome != errors_pb2.FAILURE_OUTCOME_NOT_APPLIED
    return get_error_class(detail.code)(
        f"{detail.message}; {detail.hint}" if detail.hint else detail.message,
        code=detail.code,
        reason=detail.reason,
        retryable=detail.retryable,
        outcome="unknown" if is_unknown else "not-applied",
        retry_after=detail.retry_after_ms / 1000,
    )
