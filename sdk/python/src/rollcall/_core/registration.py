"""Keeps an instance registered through `Catalog.RegisterStream`, runs its checks, and drains it."""

import asyncio
import contextlib
import copy
import inspect
import multiprocessing
import os
import socket
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import get_args

from google.protobuf.message import Message

from ..errors import ClosedError, InvalidArgumentError, RollcallError
from ..model import CheckStatus, Instance, RegisterOptions
from ..v1 import catalog_pb2 as pb
from . import limits
from .config import check_options, format_label, logger, split_endpoint
from .discovery import parse_instance
from .engine import Engine, Resource, is_forked
from .rpc import Channel, Stream
from .runtime import Backoff, Callback, Flag, call_soon
from .workers import Workers

_FINAL_CODES = ("DEREGISTERED", "ID_IN_USE", "DENIED", "INVALID_ARGUMENT", "TOO_LARGE")
_FAILURES_UNTIL_CRITICAL = 2


@dataclass
class _Link:
    """One stream on a channel of its own, and what its member has confirmed."""

    channel: Channel
    state: pb.InstanceState | None
    checks: dict[str, pb.CheckReport]
    is_open: bool = True
    stream: Stream | None = None

    def close(self) -> None:
        self.is_open = False
        if self.stream:
            self.stream.cancel()
        self.channel.close()


class Registration(Resource):
    close_phase = 0

    def __init__(
        self,
        engine: Engine,
        service: str,
        port: int,
        options: RegisterOptions,
        app_loop: asyncio.AbstractEventLoop | None,
    ) -> None:
        super().__init__(engine)
        check_options("register", options, RegisterOptions.__optional_keys__)
        self.instance: Instance | None = None
        self.drained = Flag()
        self._name = f"{service} on port {port}"
        self._options = options
        self._app_loop = app_loop
        self._request = _create_request(service, port, options)
        self._is_ready = options.get("ready", True)
        self._check_timeout = options.get("check_timeout", 2.0)
        checks = options.get("checks", {})
        self._functions = {name: it for name, it in checks.items() if callable(it)}
        self._checks = {
            name: _create_report(name, it) for name, it in checks.items() if not callable(it)
        }
        if app_loop is None and any(map(inspect.iscoroutinefunction, self._functions.values())):
            raise InvalidArgumentError("a check is an async function; register with rollcall.aio")
        self._link: _Link | None = None
        """The last stream that has responded. It stays open, because cancelling deregisters."""
        self._rejection: RollcallError | None = None
        self._check_errors: dict[str, RollcallError] = {}
        self._drain_task: asyncio.Task[None] | None = None
        self._drain_wait: float | None = None
        self._is_draining = False
        self._is_closing = False
        self._is_worker = _is_worker()
        self._workers = Workers()
        self._is_standby = False
        """True while another worker keeps the instance registered."""
        self._has_successor = False
        self._is_ping_queued = False

    async def prepare_lifespan(self, *, is_ready: bool) -> None:
        if self._is_worker:
            # The instance of a predecessor must not fall back to STARTING.
            self._is_ready = is_ready and await self._is_port_open()
        elif not self._request.takeover:
            # A second server, which is about to fail on a busy port, must not take the ID.
            host = self._options.get("listen_address", "localhost")
            self._request.if_free = await _is_listening(host, self._request.port)

    async def wait_registered(self, timeout: float | None) -> None:
        await self._wait(lambda: self.instance, timeout, f"register {self._name}")

    async def set_ready(self, is_ready: bool, timeout: float | None) -> None:
        self._is_ready = is_ready
        await self._wait(
            lambda: self._link and self._link.state == self._get_state(),
            timeout,
            f"confirm the state of {self._name}",
            is_update=True,
        )

    async def report_check(
        self, name: str, status: CheckStatus, output: str, timeout: float | None
    ) -> None:
        self._checks[name] = _create_report(name, status, output)
        self._check_errors.pop(name, None)
        await self._wait(
            lambda: self._link and self._link.checks.get(name) == self._checks.get(name),
            timeout,
            f"confirm the check {name} of {self._name}",
            is_update=True,
        )
        if error := self._check_errors.pop(name, None):
            raise error

    async def set_ready_when_listening(self) -> None:
        """Waits for the server's port. An ASGI server opens it only after the lifespan starts."""
        started_at, has_warned = time.monotonic(), False
        await self._changed.wait_for(
            lambda: self.instance or self._is_standby or self.ended.is_set()
        )
        while not self.ended.is_set():
            if await self._is_port_open():
                self._is_ready = True
                return self._changed.notify()
            if not has_warned and time.monotonic() - started_at > limits.READY_TIMEOUT:
                has_warned = True
                logger.warning("%s accepts no connection, so it stays STARTING", self._name)
            await asyncio.sleep(1 if has_warned else 0.02)

    async def _is_port_open(self) -> bool:
        port, local = self._request.port, self._options.get("listen_address")
        # An address that the application has set may be reachable only from outside.
        if "address" in self._options and await _is_listening(local or "localhost", port):
            return True
        endpoint = self.connection.config.endpoints[0]
        host = self._request.address or local or await _find_route_address(endpoint)
        return await _is_listening(host or "localhost", port)

    async def drain(self) -> None:
        """Returns when callers have stopped picking the instance. Cancelling does not undo it."""
        self._drain_task = self._drain_task or self.runtime.spawn(self._drain())
        await asyncio.shield(self._drain_task)

    async def close(self, closer: object = None) -> None:
        """`closer` is None if the application ends only this registration."""
        self._is_closing = True
        # After `max_requests`, a worker exits without a signal, and its master keeps the port open.
        is_exiting = closer is not None and self._workers.is_under_gunicorn
        if is_exiting and not self._drain_task and await self._is_port_open():
            self._has_successor = True
        else:
            await self.drain()
        self._changed.notify()
        await self._changed.wait_for(self.ended.is_set)

    async def _drain(self) -> None:
        if await self._workers.wait_for_successor():
            self._has_successor = True
            return self._changed.notify()
        self._is_draining = True
        self._changed.notify()
        if self.instance:
            await self._changed.wait_for(
                lambda: self._drain_wait is not None or self._request.if_free or self.error,
                limits.DRAIN_CONFIRMATION_TIMEOUT,
            )
            await asyncio.sleep(self._drain_wait or limits.UNCONFIRMED_DRAIN_WAIT)
        self._workers.release()
        await self._workers.wait_for_holder()
        self.drained.set()
        self._changed.notify()

    async def _wait(
        self,
        is_done: Callable[[], object],
        timeout: float | None,
        action: str,
        *,
        is_update: bool = False,
    ) -> None:
        def is_settled() -> object:
            return is_done() or self._is_standby

        self._changed.notify()
        await self._changed.wait_for(
            lambda: is_settled() or self.ended.is_set() or (self._rejection and not self.instance),
            self.engine.get_deadline(timeout) - time.monotonic(),
        )
        if self.ended.is_set():
            raise copy.copy(self.error) or ClosedError(
                f"the registration of {self._name} is closed"
            )
        if not is_settled():
            error = copy.copy(self._rejection) or self.connection.create_timeout_error(action)
            # An update is retained, and sent when a member is available again.
            error.outcome = "unknown" if is_update else "not-applied"
            raise error

    def _get_state(self) -> pb.InstanceState:
        if self._is_draining:
            return pb.INSTANCE_STATE_DRAINING
        has_passed = self._functions.keys() <= self._checks.keys()
        return pb.INSTANCE_STATE_UP if self._is_ready and has_passed else pb.INSTANCE_STATE_STARTING

    async def _run(self) -> None:
        if self._is_worker:
            addressing = [self._options.get(it) for it in ("id", "address", "listen_address")]
            self._workers.join((self._name, addressing, self.connection.config.endpoints))
        jobs = [self._keep_registered(), self._send_updates(), self._mark_ready()]
        jobs += [self._run_check(name, function) for name, function in self._functions.items()]
        tasks = [self.runtime.spawn(job) for job in jobs]
        try:
            await self._changed.wait_for(
                lambda: (
                    self.error
                    or self._has_successor
                    or (self._is_closing and self.drained.is_set())
                )
            )
            if (link := self._get_open_link()) and not self.error and not self._has_successor:
                tasks[1].cancel()
                request = pb.CloseRegistrationRequest(
                    service=self._request.service, id=self._request.id
                )
                with contextlib.suppress(RollcallError):
                    await self._call(
                        link, "CloseRegistration", request, pb.CloseRegistrationResponse, 1
                    )
        finally:
            if not self.runtime.is_inherited:
                for task in tasks:
                    task.cancel()
                if self._link:
                    self._link.close()

    def _finish(self) -> None:
        # A holder keeps its place, so that another worker does not undo a deregistration.
        if not self.error or self.error.code != "DEREGISTERED":
            self._workers.close()
        self.drained.set()
        super()._finish()

    def _is_up(self) -> bool:
        return self._get_state() == pb.INSTANCE_STATE_UP and not self._drain_task

    async def _mark_ready(self) -> None:
        await self._changed.wait_for(self._is_up)
        self._workers.mark_ready()

    async def _wait_until_holder(self) -> None:
        # Without the first results of its checks, a successor would make the instance STARTING.
        await self._changed.wait_for(
            lambda: self._functions.keys() <= self._checks.keys(), self._check_timeout
        )
        while self._drain_task or not self._workers.try_hold(is_ready=self._is_up()):
            self._is_standby = True
            self._changed.notify()
            await asyncio.sleep(limits.WORKER_POLL_INTERVAL)
        # The end of this worker's stream must leave the instance to its successor.
        self._request.keep_on_cancel = True

    async def _keep_registered(self) -> None:
        if self._is_worker:
            await self._wait_until_holder()
        backoff = Backoff()
        while True:
            previous = self._link
            try:
                await self._run_stream()
            except RollcallError as error:
                if self._is_closing and self.drained.is_set():
                    return
                if error.code == "ID_IN_USE" and self._request.id != self._options.get("id", ""):
                    self._request.id, self._request.if_free = "", False
                elif error.code in _FINAL_CODES:
                    if self.instance or self._is_standby:
                        logger.error("the registration of %s has ended: %s", self._name, error)
                    self.error = error
                    return self._changed.notify()
                elif not error.retryable:
                    if not self._rejection and self._link is previous:
                        logger.warning("cannot register %s: %s; still trying", self._name, error)
                    self._rejection = error if self._link is previous else None
                    self._changed.notify()
            if self._link is not previous:
                backoff.reset()
            await asyncio.sleep(backoff.take_delay())

    async def _run_stream(self) -> None:
        shared = await self.connection.get_channel()
        request = self._request
        if not request.address:
            request.route_address = await _find_route_address(shared.endpoint)
        request.state = self._get_state()
        del request.checks[:]
        request.checks.extend(self._checks.values())
        channel = Channel(self.runtime, self.connection.config, shared.endpoint)
        # Only SetState returns the drain wait, so that state counts as unconfirmed.
        link = _Link(channel, None if self._is_draining else request.state, dict(self._checks))
        try:
            link.stream = Stream(
                channel, "Catalog/RegisterStream", request, pb.RegisterStreamResponse
            )
            await link.stream.run(lambda response: self._handle(link, response))
        except RollcallError as error:
            self.connection.report_failure(shared, error)
            raise
        finally:
            link.is_open = False
            if link is not self._link:
                link.close()

    def _handle(self, link: _Link, response: pb.RegisterStreamResponse) -> None:
        if response.ping:
            return self._handle_ping()
        if self._link is not link:
            if self._link:
                self._link.close()
            self._link = link
        # A later attempt that is cancelled may already have taken the instance over.
        self._request.keep_on_cancel = True
        request, is_replaced = self._request, response.status == pb.REGISTRATION_STATUS_REPLACED
        if is_replaced and not request.if_free:
            logger.warning("%s has taken the ID of %s", response.instance.url, self._name)
        request.if_free, request.takeover, self._rejection = is_replaced, False, None
        if not is_replaced:
            self.instance, self._is_standby = parse_instance(response.instance), False
            request.id, request.address = self.instance.id, self.instance.address
        self._changed.notify()

    def _handle_ping(self) -> None:
        """Answers by way of the application's loop, because a blocked one serves no request."""
        if not self._app_loop or not self._app_loop.is_running():
            self._answer_ping()
        elif not self._is_ping_queued:
            self._is_ping_queued = True
            call_soon(self._app_loop, lambda: self.runtime.post(self._answer_ping))

    def _answer_ping(self) -> None:
        async def send(link: _Link) -> None:
            request = pb.AnswerPingRequest(service=self._request.service, id=self._request.id)
            # The member repeats a ping until it is answered.
            with contextlib.suppress(RollcallError):
                await self._call(link, "AnswerPing", request, pb.AnswerPingResponse)

        self._is_ping_queued = False
        if link := self._get_open_link():
            self.runtime.spawn(send(link))

    def _get_open_link(self) -> _Link | None:
        """Returns the stream's link, unless an update on it could address a successor."""
        link = self._link
        return link if link and link.is_open and not self._request.if_free else None

    async def _send_updates(self) -> None:
        def is_behind() -> bool:
            link = self._get_open_link()
            return link is not None and (link.state, link.checks) != (
                self._get_state(),
                self._checks,
            )

        backoff = Backoff(longest=0.5)
        while True:
            await self._changed.wait_for(is_behind)
            assert self._link
            try:
                await self._send_update(self._link)
                backoff.reset()
            except RollcallError as error:
                logger.debug("cannot update %s: %s", self._name, error)
                await asyncio.sleep(backoff.take_delay())
            self._changed.notify()

    async def _send_update(self, link: _Link) -> None:
        """Sends one difference. Checks go first, so that an unhealthy instance is never UP."""
        service, instance_id, state = self._request.service, self._request.id, self._get_state()
        changed = [it for it in self._checks.values() if link.checks.get(it.id) != it]
        if not changed or (self._is_draining and link.state != state):
            link.state = None
            request = pb.SetStateRequest(service=service, id=instance_id, state=state)
            response = await self._call(link, "SetState", request, pb.SetStateResponse)
            link.state = state
            if state == pb.INSTANCE_STATE_DRAINING:
                self._drain_wait = response.drain_wait_ms / 1000
            return
        check = changed[0]
        link.checks.pop(check.id, None)
        try:
            report = pb.ReportCheckRequest(service=service, id=instance_id, check=check)
            await self._call(link, "ReportCheck", report, pb.ReportCheckResponse)
            link.checks[check.id] = check
        except RollcallError as error:
            if error.code not in ("INVALID_ARGUMENT", "TOO_LARGE"):
                raise
            # The next stream would fail if it carried this check.
            self._checks.pop(check.id, None)
            self._check_errors = {check.id: error}

    async def _call[R: Message](
        self, link: _Link, method: str, request: Message, response: type[R], timeout: float = 3
    ) -> R:
        return await link.channel.call(
            f"Catalog/{method}", request, response, timeout, is_write=True
        )

    async def _run_check(self, name: str, function: Callable[[], object]) -> None:
        timeout = self._check_timeout
        call: Callback | None = None
        failures = 0
        try:
            while True:
                # A function that hangs is not called again, so it occupies only one thread.
                if call is None or call.ended.done():
                    call = Callback(function, self._app_loop)
                await asyncio.wait([call.ended], timeout=timeout)
                if not call.ended.done():
                    call.cancel()
                    report = _create_report(name, "critical", f"no result within {timeout} s")
                    report.timed_out = True
                elif call.error is not None or call.result is False:
                    # Every reader of the service sees the output, and a message may have secrets.
                    output = "failed" if call.error is None else type(call.error).__name__
                    report = _create_report(name, "critical", output)
                else:
                    report = _create_report(name, "passing")
                failures = failures + 1 if report.status == "critical" else 0
                if failures == _FAILURES_UNTIL_CRITICAL:
                    text = "the check %s of %s is failing: %s"
                    logger.warning(text, name, self._name, report.output, exc_info=call.error)
                if not failures or (failures >= _FAILURES_UNTIL_CRITICAL and name in self._checks):
                    self._checks[name] = report
                    self._changed.notify()
                await asyncio.sleep(self._options.get("check_interval", 5.0))
        finally:
            if call:
                call.cancel()


async def _is_listening(host: str, port: int) -> bool:
    with contextlib.suppress(OSError):
        async with asyncio.timeout(1):
            _, writer = await asyncio.open_connection(host, port)
        writer.close()
        return True
    return False


def _is_worker() -> bool:
    return (
        is_forked()
        or multiprocessing.parent_process() is not None
        or os.environ.get("SERVER_SOFTWARE", "").startswith("gunicorn")
    )


def _create_request(service: str, port: int, options: RegisterOptions) -> pb.RegisterStreamRequest:
    if not 0 < port < 65536:
        raise InvalidArgumentError(f"the port must be from 1 to 65535, got {port}")
    return pb.RegisterStreamRequest(
        service=service,
        id=options.get("id"),
        address=options.get("address"),
        listen_address=options.get("listen_address"),
        port=port,
        protocol=options.get("protocol"),
        base_path=options.get("base_path"),
        ports=options.get("ports"),
        tags=options.get("tags"),
        weight=options.get("weight"),
        zone=options.get("zone"),
        takeover=options.get("takeover", False),
        host=os.environ.get("ROLLCALL_HOST"),
        hostname=socket.gethostname(),
        label=format_label(),
        heartbeat_interval_ms=limits.HEARTBEAT_MS,
        answers_pings=True,
    )


def _create_report(name: str, status: CheckStatus, output: str = "") -> pb.CheckReport:
    statuses = get_args(CheckStatus.__value__)
    if status not in statuses:
        raise InvalidArgumentError(f"the check {name} must be one of {statuses}, got {status!r}")
    data = output.encode(errors="replace")[: limits.CHECK_OUTPUT_BYTES_MAX]
    return pb.CheckReport(id=name, status=status, output=data.decode(errors="ignore"))


async def _find_route_address(endpoint: str) -> str:
    """Returns the local address of the route to a member, or nothing. It sends no packet."""

    def find() -> str:
        addresses = socket.getaddrinfo(*split_endpoint(endpoint), type=socket.SOCK_DGRAM)
        # Most servers listen only on IPv4, so that family goes first.
        family, kind, _, _, address = min(addresses, key=lambda it: it[0] != socket.AF_INET)
        with socket.socket(family, kind) as probe:
            probe.connect(address)
            return str(probe.getsockname()[0])

    call = Callback(find)
    await asyncio.wait([call.ended], timeout=limits.SILENCE_MAX)
    return str(call.result or "")
