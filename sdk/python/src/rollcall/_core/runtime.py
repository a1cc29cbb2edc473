"""The thread and event loop of a client, and the primitives that connect them to other threads.

The loop is the client's own, so an application that blocks its loop or its main thread misses no
heartbeat and no renewal.
"""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import inspect
import random
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from ..errors import ClosedError
from . import limits
from .config import logger

type Job[T] = Coroutine[Any, Any, T]


def read_clock() -> float:
    """Returns monotonic seconds that include a suspension of the machine, where possible."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


class Runtime:
    """An event loop on a daemon thread."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self.is_stopped = False
        self.is_inherited = False
        """True in a forked child, which has this object but not its thread."""
        # The lock is reentrant, because a signal handler may call the client.
        self._lock = threading.RLock()
        self._tasks: set[asyncio.Task[Any]] = set()
        self.pollers: set[Callable[[threading.Event], None]] = set()
        """For each channel, a function that holds its polling thread until an event is set."""
        self.helper_threads: set[threading.Thread] = set()
        self._thread = threading.Thread(target=self._serve, name="rollcall", daemon=True)
        self._thread.start()

    def check_usable(self) -> None:
        if self.is_inherited:
            raise ClosedError("this object belongs to the parent process; create it after the fork")
        if self.is_stopped:
            raise ClosedError("the client is closed")

    def submit[T](self, job: Job[T]) -> concurrent.futures.Future[T]:
        """Starts a coroutine from any thread."""
        with contextlib.nullcontext() if self.is_inherited else self._lock:
            try:
                self.check_usable()
            except ClosedError:
                job.close()
                raise
            return asyncio.run_coroutine_threadsafe(job, self.loop)

    def run[T](self, job: Job[T]) -> T:
        """Runs a coroutine, and blocks until it ends. An interrupt cancels it."""
        if threading.current_thread() is self._thread:
            job.close()
            raise RuntimeError("a logging handler cannot wait for the client that logs")
        future = self.submit(job)
        try:
            return future.result()
        except concurrent.futures.CancelledError:
            raise ClosedError("the client is closed") from None
        finally:
            future.cancel()

    async def run_async[T](self, job: Job[T]) -> T:
        """Runs a coroutine for a task of another loop."""
        try:
            return await asyncio.wrap_future(self.submit(job))
        except asyncio.CancelledError:
            if (task := asyncio.current_task()) and not task.cancelling():
                self.check_usable()
            raise

    def post(self, function: Callable[[], object]) -> None:
        """Calls a function on the loop, unless that has stopped. It takes no lock."""
        if not self.is_inherited:
            call_soon(self.loop, function)

    def spawn[T](self, job: Job[T]) -> asyncio.Task[T]:
        """Starts a background task from the loop. It does not retain the caller's context."""
        task = self.loop.create_task(job, context=contextvars.Context())
        self._tasks.add(task)
        task.add_done_callback(self._forget)
        return task

    def pause(self, resumed: threading.Event) -> None:
        """Returns once no thread of this client is inside gRPC, and none will be until `resumed`.

        gRPC skips its fork handlers while a thread polls, and then aborts in the child.
        """
        paused = threading.Event()

        def hold() -> None:
            for hold_poller in self.pollers:
                hold_poller(resumed)
            paused.set()
            resumed.wait()

        self.post(hold)
        if not self.is_stopped:
            paused.wait(limits.SILENCE_MAX)

    def stop(self) -> None:
        """Cancels all tasks, and ends the thread. Call it on the loop."""
        with self._lock:
            self.is_stopped = True
        self.loop.call_soon(self.loop.stop)

    def join(self) -> None:
        self._thread.join()

    def _forget(self, task: asyncio.Task[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and task.exception():
            logger.error("a background task has failed", exc_info=task.exception())

    def _serve(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self.loop):
            self.loop.run_forever()
            # Jobs that were submitted at the last moment must start, so that they can fail.
            self.loop.run_until_complete(asyncio.sleep(0))
        deadline = time.monotonic() + 1
        for thread in list(self.helper_threads):
            thread.join(max(0, deadline - time.monotonic()))


def call_soon(loop: asyncio.AbstractEventLoop, function: Callable[[], object]) -> None:
    """Calls a function on a loop from any thread, unless that loop is closed."""
    with contextlib.suppress(RuntimeError):
        loop.call_soon_threadsafe(function)


def resolve(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


class Flag:
    """An event that is set once, and that threads and the tasks of any loop can wait for."""

    def __init__(self) -> None:
        self._event = threading.Event()
        self.listeners: set[Callable[[], object]] = set()
        self.is_set = self._event.is_set
        self.wait = self._event.wait

    def set(self) -> None:
        self._event.set()
        for listener in self.listeners.copy():
            listener()

    async def wait_async(self, timeout: float | None = None) -> bool:
        await wait_for_call(self.listeners, self.is_set, timeout)
        return self.is_set()


async def wait_for_call(
    listeners: set[Callable[[], object]], is_done: Callable[[], bool], timeout: float | None = None
) -> None:
    """Waits on any loop until another thread calls the listeners, unless it is done already."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[None] = loop.create_future()

    def wake() -> None:
        call_soon(loop, lambda: resolve(future))

    listeners.add(wake)
    try:
        if not is_done():
            async with asyncio.timeout(timeout):
                await future
    except TimeoutError:
        pass
    finally:
        listeners.discard(wake)


class Notifier:
    """A condition variable for the tasks of one loop."""

    def __init__(self) -> None:
        self._waiters: set[asyncio.Future[None]] = set()

    def notify(self) -> None:
        for waiter in self._waiters:
            resolve(waiter)

    async def wait_for(self, predicate: Callable[[], object], timeout: float | None = None) -> bool:
        """Returns whether the predicate has become true within the timeout."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                while not predicate():
                    waiter = asyncio.get_running_loop().create_future()
                    self._waiters.add(waiter)
                    try:
                        await waiter
                    finally:
                        self._waiters.discard(waiter)
        return bool(predicate())


class Backoff:
    """Exponential delays with jitter."""

    def __init__(self, first: float = 0.05, longest: float = 2.0) -> None:
        self._first = self._next = first
        self._longest = longest

    def reset(self) -> None:
        self._next = self._first

    def take_delay(self) -> float:
        delay, self._next = self._next, min(self._next * 2, self._longest)
        return delay * random.uniform(0.5, 1)


class Callback:
    """One call of an application's function, on a thread or as a task of the application's loop.

    If a function on a thread returns a coroutine, that runs as a task. `ended` resolves on the
    calling loop once the function has really returned, and never raises.
    """

    def __init__(
        self,
        function: Callable[[], Any],
        app_loop: asyncio.AbstractEventLoop | None = None,
        *,
        on_thread: bool = True,
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._app_loop = app_loop
        self._is_cancelled = False
        self.ended: asyncio.Future[None] = self._loop.create_future()
        self.result: object = None
        self.error: BaseException | None = None
        self.owner: threading.Thread | asyncio.Task[None] | None = None
        try:
            if app_loop and not on_thread:
                app_loop.call_soon_threadsafe(self._start_task, function)
            else:
                self.owner = thread = threading.Thread(
                    target=self._call, args=[function], name="rollcall-callback", daemon=True
                )
                thread.start()
        except RuntimeError as error:
            self.error = error
            resolve(self.ended)

    def cancel(self) -> None:
        """Cancels a task, but not its cleanup. A thread cannot be interrupted."""
        if self._app_loop:
            call_soon(self._app_loop, self._cancel_task)

    def _cancel_task(self) -> None:
        if isinstance(self.owner, asyncio.Task) and not self._is_cancelled:
            self._is_cancelled = True
            self.owner.cancel()

    def _call(self, function: Callable[[], object]) -> None:
        try:
            self.result = result = function()
            if inspect.isawaitable(result):
                if self._app_loop is None:
                    raise TypeError("the function returned an awaitable; use rollcall.aio")
                self._app_loop.call_soon_threadsafe(self._start_task, lambda: result)
                return
        except BaseException as error:
            self.error = error
        self._end()

    def _start_task(self, function: Callable[[], Any]) -> None:
        self.owner = asyncio.create_task(self._await(function))
        self.owner.add_done_callback(lambda _: self._end())

    async def _await(self, function: Callable[[], Awaitable[object]]) -> None:
        try:
            self.result = await function()
        except (Exception, asyncio.CancelledError) as error:
            self.error = error

    def _end(self) -> None:
        call_soon(self._loop, lambda: resolve(self.ended))
