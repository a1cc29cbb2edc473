"""The blocking API. Any thread may use its objects. Timeouts are in seconds."""

import contextlib
import inspect
import ssl
import threading
from collections.abc import Callable, Generator, Iterable, Mapping
from typing import Self, Unpack

lazy import httpx

from ._core import discovery, group, handles, lease, registration, signals, tree
from ._core.config import Config
from ._core.engine import Core, Resource
from ._core.runtime import Job
from .errors import ClosedError, InvalidArgumentError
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
lazy from ._core.transport import Transport


def connect(endpoints: Endpoints = None, **options: Unpack[ClientOptions]) -> Client:
    """Returns a client, which connects at its first use.

    The endpoints are HOST:PORT of one or more members. They default to ROLLCALL_ENDPOINTS, then to
    the file `.rollcall/endpoint` in the working directory or a parent, then to 127.0.0.1:8655.
    """
    return Client(Core(Config(endpoints, options)))


class Client:
    """A connection to a cluster. A forked child that uses it gets a connection of its own."""

    def __init__(self, core: Core) -> None:
        self._core = core

    def register(
        self,
        service: str,
        *,
        port: int,
        wait: bool = True,
        timeout: float | None = None,
        **options: Unpack[RegisterOptions],
    ) -> Registration:
        """Registers a server, and keeps it registered until it or the client is closed.

        It raises if the cluster has not confirmed within the timeout. With `wait=False`, it returns
        at once, and keeps trying.
        """
        state = registration.Registration(self._core.get_engine(), service, port, options, None)
        with signals.starting(state, options.get("handle_signals", True)):
            if wait:
                state.runtime.run(state.wait_registered(timeout))
        return Registration(state)

    def discover(
        self, service: str, *, tags: Mapping[str, str] | None = None, zone: str = ""
    ) -> Discovery:
        """Returns the cached instances of a service, or those with the tags and the zone."""
        return Discovery(self._core, service, tags, zone)

    def watch_instances(
        self, service: str, *, tags: Mapping[str, str] | None = None, zone: str = ""
    ) -> Watch[InstanceSnapshot | InstanceChange]:
        """Returns a snapshot of a service's instances, and then every join, change and leave."""
        request = discovery.create_request(service, tags, zone)
        return Watch(discovery.InstanceWatch(self._core.get_engine(), request))

    def get(self, path: str, *, timeout: float | None = None) -> Node | None:
        """Returns a node, or None if it does not exist. The read is linearizable."""
        return self._run(timeout, lambda it: it.get(path))

    def put(
        self,
        path: str,
        data: str | bytes,
        *,
        version: int | None = None,
        timeout: float | None = None,
    ) -> Node:
        """Creates or replaces a node. With `version`, it is a compare-and-set (BadVersionError)."""
        return self._run(timeout, lambda it: it.put(path, data, version))

    def create(
        self,
        path: str,
        data: str | bytes = b"",
        *,
        sequential: bool = False,
        timeout: float | None = None,
    ) -> Node:
        """Creates a node and its parents (NodeExistsError). `sequential` appends a number."""
        return self._run(timeout, lambda it: it.create(path, data, sequential))

    def create_ephemeral(
        self,
        path: str,
        data: str | bytes = b"",
        *,
        sequential: bool = False,
        timeout: float | None = None,
    ) -> Held:
        """Creates a node that exists until it is released or lost. It is never created again."""
        request = handles.create_hold_request(pb.HOLD_KIND_NODE, path, data, sequential=sequential)
        return Lock(self._core, request, timeout or self._core.config.timeout).acquire()

    def delete(
        self,
        path: str,
        *,
        version: int | None = None,
        recursive: bool = False,
        timeout: float | None = None,
    ) -> None:
        """Deletes a node (NoNodeError), or a whole subtree at one revision."""
        self._run(timeout, lambda it: it.delete(path, version, recursive))

    def list(
        self, path: str, *, recursive: bool = False, timeout: float | None = None
    ) -> tuple[Node, ...]:
        """Returns a node's children, or its whole subtree. Each 1,000 have their own revision."""
        return self._run(timeout, lambda it: it.list_nodes(path, recursive))

    def watch(self, path: str, *, scope: WatchScope = "node") -> Watch[NodeSnapshot | NodeChange]:
        """Returns a snapshot of the nodes in the scope, and then every change in order."""
        return Watch(tree.NodeWatch(self._core.get_engine(), path, scope))

    def value(self, path: str) -> Value:
        """Returns a cached copy of a node, which the cluster keeps current."""
        return Value(self._core, lambda engine: tree.CachedNode(engine, path))

    def lock(self, path: str, *, timeout: float | None = None) -> Lock:
        """Returns a lock. A wait raises LockHeldError after the timeout, which may be 0."""
        return Lock(self._core, handles.create_hold_request(pb.HOLD_KIND_LOCK, path), timeout)

    def semaphore(self, path: str, limit: int, *, timeout: float | None = None) -> Lock:
        """Returns a lock that `limit` clients can hold at once."""
        request = handles.create_hold_request(pb.HOLD_KIND_SEMAPHORE, path, limit=limit)
        return Lock(self._core, request, timeout)

    def election(self, path: str) -> Election:
        return Election(self._core, path)

    def group(self, path: str) -> Group:
        return Group(self._core, path)

    def close(self) -> None:
        """Drains and deregisters, stops the work under locks and keys, and ends all threads.

        The work has 7 s to return. The exit of the interpreter also closes the client.
        """
        if engine := self._core.close_soon(threading.current_thread()):
            engine.runtime.join()
        signals.restore_handlers()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _run[T](self, timeout: float | None, operate: Callable[[tree.Tree], Job[T]]) -> T:
        engine = self._core.get_engine()
        return engine.runtime.run(operate(tree.Tree(engine, timeout)))


class Registration(handles.RegistrationBase):
    """A registered server. An update that times out is still sent when a member is back."""

    def set_ready(self, ready: bool = True, *, timeout: float | None = None) -> None:
        """Makes the instance UP, or STARTING again."""
        self._registration.runtime.run(self._registration.set_ready(ready, timeout))

    def report_check(
        self, name: str, status: CheckStatus, output: str = "", *, timeout: float | None = None
    ) -> None:
        """Sets the result of a check. A critical one makes the instance DOWN."""
        state = self._registration
        state.runtime.run(state.report_check(name, status, output, timeout))

    def wait(self, timeout: float | None = None) -> bool:
        """Returns whether the registration has ended within the timeout. It raises `error`."""
        return _wait(self._registration, timeout)

    def drain(self) -> None:
        """Returns once callers have stopped picking the instance. Serve requests until then."""
        with contextlib.suppress(ClosedError):
            self._registration.runtime.run(self._registration.drain())

    def close(self) -> None:
        """Drains the instance, and deregisters it. Stop the server afterwards."""
        with contextlib.suppress(ClosedError):
            self._registration.runtime.run(self._registration.close())
        signals.restore_handlers()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Discovery(handles.DiscoveryBase):
    """The cached instances of a service. Only the first use waits for the cluster."""

    def instances(self, *, timeout: float | None = None) -> tuple[Instance, ...]:
        """Returns the instances in any state, oldest first, with their effective weights."""
        return self._get_loaded(timeout).list_instances()

    def ready(self, minimum: int = 1, *, timeout: float | None = None) -> Self:
        """Waits until that many instances receive traffic, by default for 10 s."""
        view = self._get()
        view.runtime.run(self._wait_ready(view, minimum, timeout))
        return self

    @contextlib.contextmanager
    def pick(self, *, key: str | None = None, port_name: str = "") -> Generator[Instance]:
        """Picks an instance for a call in a `with` block. An exception counts as its failure."""
        with self._pick(self._get_loaded(), key, port_name) as instance:
            yield instance

    def transport(
        self, *, port_name: str = "", verify: ssl.SSLContext | bool = True
    ) -> httpx.BaseTransport:
        """Returns a transport that balances the requests for http://SERVICE.rollcall."""
        return Transport(self.service, lambda: self._get_loaded().balancer, port_name, verify)

    def _get_loaded(self, timeout: float | None = None) -> discovery.View:
        view = self._get()
        if not view.is_loaded:
            view.runtime.run(self._load(view, timeout))
        return view


class Value(handles.Cache[tree.CachedNode]):
    """A cached node. Only the first use waits for the cluster."""

    def get(self, *, timeout: float | None = None) -> Node | None:
        """Returns the node, or None if it does not exist."""
        cache = self._get()
        if not cache.is_loaded:
            cache.runtime.run(self._load(cache, timeout))
        return cache.node


class Watch[E](handles.WatchBase[E]):
    """An iterator of events, which resumes without a gap after a failure."""

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> E | Freshness:
        if (event := self._watch.take()) is None:
            raise StopIteration
        return event


class Lost(handles.LostBase):
    """An event that is set when the work must stop. It is true from then on."""

    def wait(self, timeout: float | None = None) -> bool:
        """Waits for the event, and returns whether it is set."""
        return self.is_set() or self._grant.lost.wait(timeout) or self.is_set()


class HeldKey:
    """The right to work. Pass `fencing_token` to the resource, which must reject older ones."""

    def __init__(self, grant: lease.Grant) -> None:
        self.fencing_token = grant.fencing_token
        self.lost = Lost(grant)


class Held(HeldKey):
    """A lock, a permit, leadership or an ephemeral node. `path` is that of its own node."""

    def __init__(self, hold: lease.Hold, grant: lease.Grant) -> None:
        super().__init__(grant)
        self._hold = hold
        self.path = hold.node

    def release(self) -> None:
        """Gives it up. Call this when the work has stopped, also after a loss."""
        with contextlib.suppress(ClosedError):
            self._hold.runtime.run(self._hold.release())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class Lock:
    """A lock, a semaphore or a campaign. It is not reentrant, and threads may share it.

    A `with` block holds it, and raises LockLostError at its end if it was lost meanwhile.
    """

    def __init__(self, core: Core, request: pb.HoldRequest, timeout: float | None) -> None:
        self._core = core
        self._request = request
        self._timeout = timeout
        self._blocks: dict[object, list[Held]] = {}

    def acquire(self) -> Held:
        """Waits for the lock. Release the result yourself."""
        return self._acquire(is_block=False)

    def __enter__(self) -> Held:
        held = self._acquire(is_block=True)
        self._blocks.setdefault(threading.current_thread(), []).append(held)
        return held

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        held = handles.take_block(self._blocks, threading.current_thread())
        error = handles.find_loss_error(held._hold)
        held.release()
        if error and kind is None:
            raise error

    def _acquire(self, *, is_block: bool) -> Held:
        engine = self._core.get_engine()
        hold = lease.Hold(engine, self._request, threading.current_thread(), is_block)
        with handles.starting(hold):
            return Held(hold, hold.runtime.run(hold.acquire(self._timeout)))


class Election(handles.QueueBase):
    """A queue of candidates, of which the oldest leads."""

    def campaign(self, value: str | bytes = b"", *, timeout: float | None = None) -> Lock:
        """Returns the lock whose holder leads. Others see `value`, such as an address."""
        request = handles.create_hold_request(pb.HOLD_KIND_ELECTION, self._path, value)
        return Lock(self._core, request, timeout)

    def leader(self, *, timeout: float | None = None) -> Node | None:
        """Returns the leader's node, whose data is its value."""
        nodes = Client(self._core)._run(timeout, lambda it: it.list_queue(self._path))
        return nodes[0] if nodes else None


class Group(handles.QueueBase):
    """Processes that share keys, so that each key has at most one owner."""

    def share(
        self,
        keys: Iterable[str],
        work: Callable[[str, HeldKey], object],
        *,
        value: str | bytes = b"",
    ) -> Share:
        """Joins in the background, and calls `work` on a thread for each key that it is assigned.

        The function must return once `held.lost` is set. If it raises, it is called again.
        """
        if inspect.iscoroutinefunction(work):
            raise InvalidArgumentError("the work is an async function; share it with rollcall.aio")
        participant = group.Participant(
            self._core.get_engine(),
            group.create_request(self._path, keys, value),
            lambda key, grant: work(key, HeldKey(grant)),
            None,
        )
        participant.start()
        return Share(participant)

    def participants(self, *, timeout: float | None = None) -> tuple[Node, ...]:
        """Returns the participants' nodes, oldest first. Their data is their value."""
        return Client(self._core)._run(timeout, lambda it: it.list_queue(self._path))


class Share:
    """A participation in a group."""

    def __init__(self, participant: group.Participant) -> None:
        self._participant = participant

    def set_keys(self, keys: Iterable[str]) -> None:
        """Replaces the keys that this process is willing to own."""
        self._participant.runtime.run(self._participant.set_keys(group.parse_keys(keys)))

    def wait(self, timeout: float | None = None) -> bool:
        """Returns whether the share has ended within the timeout. It raises the cause."""
        return _wait(self._participant, timeout)

    def close(self) -> None:
        """Stops all keys, waits up to 7 s for their work, and leaves once that has returned."""
        with contextlib.suppress(ClosedError):
            self._participant.runtime.run(self._participant.close(threading.current_thread()))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _wait(resource: Resource, timeout: float | None) -> bool:
    has_ended = resource.runtime.is_inherited or resource.ended.wait(timeout)
    if resource.error:
        raise resource.error
    return has_ended
