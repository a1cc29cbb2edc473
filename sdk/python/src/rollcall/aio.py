"""The asyncio API. It mirrors `rollcall.blocking`, which documents the shared behavior.

A client is not bound to an event loop, so a module can create it at import.
"""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Mapping
from types import TracebackType
from typing import Self, Unpack

lazy import httpx

from ._core import discovery, group, handles, lease, registration, signals, tree
from ._core.balancer import Balancer
from ._core.config import Config, logger
from ._core.engine import Core, Resource
from ._core.runtime import Job, call_soon
from .errors import ClosedError, RollcallError
from .model import (
    CheckStatus,
    ClientOptions,
    Endpoints,
    Freshness,
    Instance,
    InstanceChange,
    InstanceSnapshot,
    Node,
    NodeChange,
    NodeSnapshot,
    RegisterOptions,
    WatchScope,
)
from .v1 import coordination_pb2 as pb
lazy from ._core.transport import AsyncTransport


def connect(endpoints: Endpoints = None, **options: Unpack[ClientOptions]) -> Client:
    """Returns a client, which connects at its first use."""
    return Client(Core(Config(endpoints, options)))


class _Closable:
    async def close(self) -> None:
        raise NotImplementedError

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class Client(_Closable):
    def __init__(self, core: Core) -> None:
        self._core = core

    async def register(
        self,
        service: str,
        *,
        port: int,
        wait: bool = True,
        timeout: float | None = None,
        **options: Unpack[RegisterOptions],
    ) -> Registration:
        """Registers a server. Checks that are async functions run on the current loop."""
        engine, loop = self._core.get_engine(), asyncio.get_running_loop()
        state = registration.Registration(engine, service, port, options, loop)
        with signals.starting(state, options.get("handle_signals", True)):
            if wait:
                await state.runtime.run_async(state.wait_registered(timeout))
        return Registration(state)

    def lifespan(
        self, service: str, *, port: int, **options: Unpack[RegisterOptions]
    ) -> Callable[..., contextlib.AbstractAsyncContextManager[None]]:
        """Returns a lifespan for an ASGI application, which registers its port.

        The instance is UP once the port accepts connections, and drains before the server sees
        SIGTERM. If the cluster is unreachable, the application starts, and registers later.
        """

        @contextlib.asynccontextmanager
        async def run(_app: object = None) -> AsyncGenerator[None]:
            starting: RegisterOptions = {**options, "ready": False}
            engine, loop = self._core.get_engine(), asyncio.get_running_loop()
            state = registration.Registration(engine, service, port, starting, loop)
            is_ready = options.get("ready", True)
            await state.runtime.run_async(state.prepare_lifespan(is_ready=is_ready))
            with signals.starting(state, options.get("handle_signals", True)):
                try:
                    await state.runtime.run_async(state.wait_registered(None))
                except RollcallError as error:
                    if not error.retryable:
                        raise
                    logger.warning("%s; starting anyway, and still trying", error)
            try:
                if is_ready:
                    state.runtime.submit(state.set_ready_when_listening())
                yield
            finally:
                await Registration(state)._close(asyncio.current_task())

        return run

    def discover(
        self, service: str, *, tags: Mapping[str, str] | None = None, zone: str = ""
    ) -> Discovery:
        return Discovery(self._core, service, tags, zone)

    def watch_instances(
        self, service: str, *, tags: Mapping[str, str] | None = None, zone: str = ""
    ) -> Watch[InstanceSnapshot | InstanceChange]:
        request = discovery.create_request(service, tags, zone)
        return Watch(discovery.InstanceWatch(self._core.get_engine(), request))

    async def get(self, path: str, *, timeout: float | None = None) -> Node | None:
        return await self._run(timeout, lambda it: it.get(path))

    async def put(
        self,
        path: str,
        data: str | bytes,
        *,
        version: int | None = None,
        timeout: float | None = None,
    ) -> Node:
        return await self._run(timeout, lambda it: it.put(path, data, version))

    async def create(
        self,
        path: str,
        data: str | bytes = b"",
        *,
        sequential: bool = False,
        timeout: float | None = None,
    ) -> Node:
        return await self._run(timeout, lambda it: it.create(path, data, sequential))

    async def create_ephemeral(
        self,
        path: str,
        data: str | bytes = b"",
        *,
        sequential: bool = False,
        timeout: float | None = None,
    ) -> Held:
        request = handles.create_hold_request(pb.HOLD_KIND_NODE, path, data, sequential=sequential)
        return await Lock(self._core, request, timeout or self._core.config.timeout).acquire()

    async def delete(
        self,
        path: str,
        *,
        version: int | None = None,
        recursive: bool = False,
        timeout: float | None = None,
    ) -> None:
        await self._run(timeout, lambda it: it.delete(path, version, recursive))

    async def list(
        self, path: str, *, recursive: bool = False, timeout: float | None = None
    ) -> tuple[Node, ...]:
        return await self._run(timeout, lambda it: it.list_nodes(path, recursive))

    def watch(self, path: str, *, scope: WatchScope = "node") -> Watch[NodeSnapshot | NodeChange]:
        return Watch(tree.NodeWatch(self._core.get_engine(), path, scope))

    def value(self, path: str) -> Value:
        return Value(self._core, lambda engine: tree.CachedNode(engine, path))

    def lock(self, path: str, *, timeout: float | None = None) -> Lock:
        return Lock(self._core, handles.create_hold_request(pb.HOLD_KIND_LOCK, path), timeout)

    def semaphore(self, path: str, limit: int, *, timeout: float | None = None) -> Lock:
        request = handles.create_hold_request(pb.HOLD_KIND_SEMAPHORE, path, limit=limit)
        return Lock(self._core, request, timeout)

    def election(self, path: str) -> Election:
        return Election(self._core, path)

    def group(self, path: str) -> Group:
        return Group(self._core, path)

    async def close(self) -> None:
        if engine := self._core.close_soon(asyncio.current_task()):
            await engine.is_closed.wait_async()
            await asyncio.to_thread(engine.runtime.join)
        signals.restore_handlers()

    async def _run[T](self, timeout: float | None, operate: Callable[[tree.Tree], Job[T]]) -> T:
        engine = self._core.get_engine()
        return await engine.runtime.run_async(operate(tree.Tree(engine, timeout)))


class Registration(handles.RegistrationBase, _Closable):
    async def set_ready(self, ready: bool = True, *, timeout: float | None = None) -> None:
        await self._registration.runtime.run_async(self._registration.set_ready(ready, timeout))

    async def report_check(
        self, name: str, status: CheckStatus, output: str = "", *, timeout: float | None = None
    ) -> None:
        state = self._registration
        await state.runtime.run_async(state.report_check(name, status, output, timeout))

    async def wait(self, timeout: float | None = None) -> bool:
        return await _wait(self._registration, timeout)

    async def drain(self) -> None:
        with contextlib.suppress(ClosedError):
            await self._registration.runtime.run_async(self._registration.drain())

    async def close(self) -> None:
        await self._close(None)

    async def _close(self, closer: object) -> None:
        with contextlib.suppress(ClosedError):
            await self._registration.runtime.run_async(self._registration.close(closer))
        signals.restore_handlers()


class Discovery(handles.DiscoveryBase):
    async def instances(self, *, timeout: float | None = None) -> tuple[Instance, ...]:
        return (await self._get_loaded(timeout)).list_instances()

    async def ready(self, minimum: int = 1, *, timeout: float | None = None) -> Self:
        view = self._get()
        await view.runtime.run_async(self._wait_ready(view, minimum, timeout))
        return self

    @contextlib.asynccontextmanager
    async def pick(
        self, *, key: str | None = None, port_name: str = ""
    ) -> AsyncGenerator[Instance]:
        with self._pick(await self._get_loaded(), key, port_name) as instance:
            yield instance

    def transport(
        self, *, port_name: str = "", verify: ssl.SSLContext | bool = True
    ) -> httpx.AsyncBaseTransport:
        return AsyncTransport(self.service, self._get_balancer, port_name, verify)

    async def _get_balancer(self) -> Balancer:
        return (await self._get_loaded()).balancer

    async def _get_loaded(self, timeout: float | None = None) -> discovery.View:
        view = self._get()
        if not view.is_loaded:
            await view.runtime.run_async(self._load(view, timeout))
        return view


class Value(handles.Cache[tree.CachedNode]):
    async def get(self, *, timeout: float | None = None) -> Node | None:
        cache = self._get()
        if not cache.is_loaded:
            await cache.runtime.run_async(self._load(cache, timeout))
        return cache.node


class Watch[E](handles.WatchBase[E]):
    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> E | Freshness:
        if (event := await self._watch.take_async()) is None:
            raise StopAsyncIteration
        return event


class Lost(handles.LostBase):
    async def wait(self, timeout: float | None = None) -> bool:
        return self.is_set() or await self._grant.lost.wait_async(timeout) or self.is_set()


class HeldKey:
    def __init__(self, grant: lease.Grant) -> None:
        self.fencing_token = grant.fencing_token
        self.lost = Lost(grant)


class Held(HeldKey):
    def __init__(self, hold: lease.Hold, grant: lease.Grant) -> None:
        super().__init__(grant)
        self._hold = hold
        self.path = hold.node

    async def release(self) -> None:
        # A second cancellation of the task must not keep the lock.
        self._hold.runtime.post(self._hold.abandon)
        with contextlib.suppress(ClosedError):
            await self._hold.runtime.run_async(self._hold.release())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.release()


class Lock:
    """A lock, a semaphore or a campaign.

    If it is lost, an `async with` block is cancelled, as by a timeout, and raises LockLostError.
    """

    def __init__(self, core: Core, request: pb.HoldRequest, timeout: float | None) -> None:
        self._core = core
        self._request = request
        self._timeout = timeout
        self._blocks: dict[object, list[contextlib.AbstractAsyncContextManager[Held]]] = {}

    async def acquire(self) -> Held:
        """Waits for the lock. Watch `lost`, and release the result yourself."""
        return await self._acquire(is_block=False)

    async def __aenter__(self) -> Held:
        block = self._run_block()
        held = await block.__aenter__()
        self._blocks.setdefault(asyncio.current_task(), []).append(block)
        return held

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await handles.take_block(self._blocks, asyncio.current_task()).__aexit__(kind, error, trace)

    async def _acquire(self, *, is_block: bool) -> Held:
        hold = lease.Hold(self._core.get_engine(), self._request, asyncio.current_task(), is_block)
        with handles.starting(hold):
            return Held(hold, await hold.runtime.run_async(hold.acquire(self._timeout)))

    @contextlib.asynccontextmanager
    async def _run_block(self) -> AsyncGenerator[Held]:
        loop, scope = asyncio.get_running_loop(), asyncio.timeout(None)

        def interrupt() -> None:
            # The scope rejects this once the block has ended.
            with contextlib.suppress(RuntimeError):
                if not held._hold.is_released:
                    scope.reschedule(0)

        async with await self._acquire(is_block=True) as held:
            try:
                async with scope:
                    held.lost._grant.lost.listeners.add(lambda: call_soon(loop, interrupt))
                    if held.lost:
                        interrupt()
                    yield held
            except TimeoutError:
                if not scope.expired():
                    raise
            if error := handles.find_loss_error(held._hold):
                raise error


class Election(handles.QueueBase):
    def campaign(self, value: str | bytes = b"", *, timeout: float | None = None) -> Lock:
        request = handles.create_hold_request(pb.HOLD_KIND_ELECTION, self._path, value)
        return Lock(self._core, request, timeout)

    async def leader(self, *, timeout: float | None = None) -> Node | None:
        nodes = await Client(self._core)._run(timeout, lambda it: it.list_queue(self._path))
        return nodes[0] if nodes else None


class Group(handles.QueueBase):
    def share(
        self,
        keys: Iterable[str],
        work: Callable[[str, HeldKey], Awaitable[object]],
        *,
        value: str | bytes = b"",
    ) -> Share:
        """Runs `work` as a task of the current loop for each key, and cancels it to stop."""
        participant = group.Participant(
            self._core.get_engine(),
            group.create_request(self._path, keys, value),
            lambda key, grant: work(key, HeldKey(grant)),
            asyncio.get_running_loop(),
        )
        participant.start()
        return Share(participant)

    async def participants(self, *, timeout: float | None = None) -> tuple[Node, ...]:
        return await Client(self._core)._run(timeout, lambda it: it.list_queue(self._path))


class Share(_Closable):
    def __init__(self, participant: group.Participant) -> None:
        self._participant = participant

    async def set_keys(self, keys: Iterable[str]) -> None:
        participant = self._participant
        await participant.runtime.run_async(participant.set_keys(group.parse_keys(keys)))

    async def wait(self, timeout: float | None = None) -> bool:
        return await _wait(self._participant, timeout)

    async def close(self) -> None:
        participant = self._participant
        with contextlib.suppress(ClosedError):
            await participant.runtime.run_async(participant.close(asyncio.current_task()))


async def _wait(resource: Resource, timeout: float | None) -> bool:
    has_ended = resource.runtime.is_inherited or await resource.ended.wait_async(timeout)
    if resource.error:
        raise resource.error
    return has_ended
