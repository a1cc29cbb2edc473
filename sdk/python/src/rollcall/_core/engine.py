"""The lifetime of a client: its lazy start, its close, a fork and the exit of the interpreter."""

import asyncio
import atexit
import contextlib
import os
import sys
import threading
import time
import weakref
from typing import ClassVar

from ..errors import ClosedError, InvalidArgumentError, RollcallError
from .config import Config
from .connection import Connection
from .runtime import Flag, Notifier, Runtime


class Quota:
    """Limits the resources of one kind in this process. It has no lock, which a fork could copy."""

    def __init__(self, limit: int, kind: str, hint: str) -> None:
        self._limit = limit
        self._text = f"this process already has {limit} {kind}, which is the limit; {hint}"
        self.users: set[Resource] = set()

    def admit(self, resource: Resource) -> None:
        self.users.add(resource)
        if len(self.users) > self._limit:
            runtimes = ((it, it.runtime) for it in self.users.copy())
            self.users -= {it for it, its in runtimes if its.is_inherited or its.is_stopped}
        if len(self.users) > self._limit:
            self.users.discard(resource)
            raise RollcallError(self._text, code="OVERLOADED", retryable=True)


class Resource:
    """Something that runs in the background until it or its client is closed."""

    close_phase = 1
    """A client drains its servers (0), then stops other work (1), then ends what both use (2)."""
    _quota: ClassVar[Quota | None] = None

    def __init__(self, engine: Engine) -> None:
        self.engine = engine
        self.runtime = engine.runtime
        self.connection = engine.connection
        self.error: RollcallError | None = None
        """Why the resource has ended, unless it was closed."""
        self.ended = Flag()
        self._changed = Notifier()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Starts `_run`, from any thread."""
        if self.engine.is_closing:
            raise ClosedError("the client is closed")
        if self._quota:
            self._quota.admit(self)
        self.runtime.post(self._start)

    async def close(self, closer: object = None) -> None:
        """Ends the resource. `closer` is the thread or task that waits for this."""
        self._cancel()

    def close_soon(self) -> None:
        """Closes the resource in the background, from any thread or a finalizer."""
        self.runtime.post(lambda: self.runtime.is_stopped or self.runtime.spawn(self.close()))

    async def _run(self) -> None:
        raise NotImplementedError

    def _start(self) -> None:
        if self.engine.is_closing:
            return self._finish()
        self.engine.resources.add(self)
        self._task = self.runtime.spawn(self._run())
        self._task.add_done_callback(lambda _: self._finish())

    def _cancel(self) -> None:
        if self._task:
            self._task.cancel()

    def _finish(self) -> None:
        if self._quota:
            self._quota.users.discard(self)
        self.engine.resources.discard(self)
        self.ended.set()
        self._changed.notify()


class Engine:
    """The running parts of a client in one process."""

    def __init__(self, config: Config) -> None:
        _require_native_threads()
        self.runtime = Runtime()
        self.connection = Connection(self.runtime, config)
        self.resources: set[Resource] = set()
        self.is_closing = False
        """True once the servers have drained. Until then, their requests may use everything."""
        self.is_closed = Flag()
        self._close_task: asyncio.Task[None] | None = None
        self.runtime.post(lambda: self.runtime.spawn(self.connection.run()))

    def get_deadline(self, timeout: float | None) -> float:
        return time.monotonic() + (self.connection.config.timeout if timeout is None else timeout)

    def close_soon(self, closer: object) -> None:
        """Starts the close from any thread. It goes on even if the caller is interrupted."""
        self.runtime.post(lambda: self._begin_close(closer))

    def _begin_close(self, closer: object) -> None:
        self._close_task = self._close_task or self.runtime.spawn(self._close(closer))

    async def _close(self, closer: object) -> None:
        try:
            for phase in (0, 1, 2):
                self.is_closing = phase > 0
                resources = [each for each in self.resources if each.close_phase == phase]
                await asyncio.gather(*(each.close(closer) for each in resources))
            await self.connection.flush()
        finally:
            self.runtime.stop()
            self.is_closed.set()


def _require_native_threads() -> None:
    """grpcio blocks its threads in C, which would stop every greenlet of the process."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey and monkey.is_module_patched("threading"):
        raise InvalidArgumentError(
            "the SDK needs native threads, which gevent has replaced in this process: register in "
            "gunicorn's `when_ready` and call through the agent, or use another worker class"
        )


class Core:
    """The part of a client that a fork preserves. It starts an engine in each process on demand."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self._engine: Engine | None = None
        self._is_closed = False
        self.lock = threading.RLock()
        _cores.add(self)

    def get_engine(self) -> Engine:
        with self.lock:
            if self._engine is None:
                if self._is_closed:
                    raise ClosedError("the client is closed")
                self._engine = Engine(self.config)
                _running.add(self)
            return self._engine

    def close_soon(self, closer: object) -> Engine | None:
        with self.lock:
            self._is_closed = True
        if engine := self._engine:
            engine.is_closed.listeners.add(lambda: _running.discard(self))
            engine.close_soon(closer)
        return engine

    def reset_after_fork(self) -> None:
        self.lock = threading.RLock()
        if self._engine:
            self._engine.runtime.is_inherited = True
            _inherited.append(self._engine)
            self._engine = None


_cores: weakref.WeakSet[Core] = weakref.WeakSet()
_running: set[Core] = set()
# A child retains its parent's engines, because their finalizers would act on shared sockets.
_inherited: list[Engine] = []
_is_forked = False
_fork_lock = threading.Lock()
_forks: list[threading.Event] = []


def is_forked() -> bool:
    return _is_forked


def _pause_before_fork() -> None:
    _fork_lock.acquire()
    _forks.append(resumed := threading.Event())
    for core in _running.copy():
        core.get_engine().runtime.pause(resumed)


def _resume_after_fork() -> None:
    _forks.pop().set()
    _fork_lock.release()


def _reset_after_fork() -> None:
    global _is_forked
    _is_forked = True
    _forks.clear()
    _fork_lock.release()
    _running.clear()
    for core in _cores:
        core.reset_after_fork()


@atexit.register
def _close_all() -> None:
    engines = [core.close_soon(threading.current_thread()) for core in _running.copy()]
    with contextlib.suppress(KeyboardInterrupt):
        for engine in filter(None, engines):
            engine.runtime.join()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_pause_before_fork,
        after_in_parent=_resume_after_fork,
        after_in_child=_reset_after_fork,
    )
