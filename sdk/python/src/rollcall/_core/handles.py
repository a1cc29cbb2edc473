"""The parts of the public objects that never wait, and that both APIs therefore share."""

import contextlib
import weakref
from collections.abc import Callable, Generator, Mapping
from typing import Self

from ..errors import LockLostError, RollcallError
from ..model import Instance
from ..v1 import coordination_pb2
from . import discovery, limits
from .engine import Core, Engine
from .lease import Grant, Hold
from .registration import Registration
from .runtime import Job
from .subscription import Subscription, Watch
from .tree import encode_data


class Cache[S: Subscription]:
    """A subscription that starts at its first use in each process, and ends with this object.

    An application that creates it at import therefore has no connection when it forks its workers.
    """

    def __init__(self, core: Core, create: Callable[[Engine], S]) -> None:
        self._core = core
        self._create = create
        self._subscription: S | None = None
        self._is_closed = False

    @property
    def stale(self) -> bool:
        """True while the data may be behind the cluster, as during an outage."""
        return self._get().is_stale

    def close(self) -> None:
        """Ends the subscription. The data stays, and is stale."""
        self._is_closed = True
        if self._subscription:
            self._subscription.is_stale = True
            self._subscription.close_soon()

    def _get(self) -> S:
        subscription = self._subscription
        if subscription and not subscription.runtime.is_inherited:
            return subscription
        with self._core.lock:
            if self._subscription is None or self._subscription is subscription:
                created = self._create(self._core.get_engine())
                created.start()
                weakref.finalize(self, created.close_soon).atexit = False
                if self._is_closed:
                    created.close_soon()
                self._subscription = created
            return self._subscription

    def _load(self, subscription: S, timeout: float | None) -> Job[None]:
        timeout = self._core.config.timeout if timeout is None else timeout
        return subscription.wait_until(lambda: True, timeout, f"load {subscription.subject}")


class DiscoveryBase(Cache[discovery.View]):
    def __init__(self, core: Core, service: str, tags: Mapping[str, str] | None, zone: str) -> None:
        request = discovery.create_request(service, tags, zone)
        super().__init__(core, lambda engine: discovery.View(engine, request))
        self.service = service

    def _wait_ready(self, view: discovery.View, minimum: int, timeout: float | None) -> Job[None]:
        return view.wait_until(
            lambda: len(view.balancer.endpoints) >= minimum,
            limits.READY_TIMEOUT if timeout is None else timeout,
            f"find {minimum} or more instances of {self.service}",
        )

    @contextlib.contextmanager
    def _pick(self, view: discovery.View, key: str | None, port_name: str) -> Generator[Instance]:
        call = view.balancer.start_call(key, port_name)
        try:
            yield call.instance
            call.end("success")
        except Exception:
            call.end("failure")
            raise
        finally:
            call.end("cancelled")


class WatchBase[E]:
    def __init__(self, watch: Watch[E]) -> None:
        self._watch = watch
        watch.start()
        weakref.finalize(self, watch.close_soon).atexit = False

    def close(self) -> None:
        """Ends the watch and its iteration, from any thread. Dropping the watch does so too."""
        self._watch.is_abandoned = True
        self._watch.close_soon()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class RegistrationBase:
    def __init__(self, registration: Registration) -> None:
        self._registration = registration

    @property
    def instance(self) -> Instance | None:
        """The instance as the cluster last listed it. None unless this process registered it."""
        return self._registration.instance

    @property
    def error(self) -> RollcallError | None:
        """Why the registration has ended for good, as when an operator has deregistered it."""
        return self._registration.error


class LostBase:
    def __init__(self, grant: Grant) -> None:
        self._grant = grant

    def is_set(self) -> bool:
        """Returns whether the work must stop. It checks the lease against the clock."""
        return self._grant.is_lost()

    __bool__ = is_set


class QueueBase:
    """The path of an election or a group."""

    def __init__(self, core: Core, path: str) -> None:
        self._core = core
        self._path = path


def create_hold_request(
    kind: coordination_pb2.HoldKind,
    path: str,
    value: str | bytes = b"",
    limit: int = 0,
    sequential: bool = False,
) -> coordination_pb2.HoldRequest:
    return coordination_pb2.HoldRequest(
        kind=kind, path=path, value=encode_data(value), limit=limit, sequential=sequential
    )


@contextlib.contextmanager
def starting(hold: Hold) -> Generator[None]:
    """Starts a hold, and leaves its queue if the wait fails or is interrupted."""
    try:
        hold.start()
        yield
    except BaseException:
        hold.runtime.post(hold.abandon)
        raise


def take_block[T](blocks: dict[object, list[T]], owner: object) -> T:
    """Removes the innermost `with` block of a thread or task."""
    # A framework may leave a block on another thread or task than it has entered it.
    if owner not in blocks and len(blocks) == 1:
        (owner,) = blocks
    block = blocks[owner].pop()
    if not blocks[owner]:
        del blocks[owner]
    return block


def find_loss_error(hold: Hold) -> LockLostError | None:
    """Returns the error for a block whose hold has ended without its release."""
    if hold.is_released or not hold.grant or not hold.grant.is_lost():
        return None
    cause = hold.loss_cause or ("the client is closing" if hold.engine.is_closing else "")
    return LockLostError(
        f"lost {hold.path} before the block ended: {cause or 'its lease has ended'}",
        code="CLOSED" if hold.engine.is_closing else "",
        reason="LOCK_LOST",
    )
