"""Delays SIGTERM and SIGINT until the registrations of the process have drained.

Servers such as uvicorn and gunicorn stop accepting connections as soon as their handler runs, so
the drain must come first.
"""

import _thread
import contextlib
import os
import signal
import sys
import threading
from collections.abc import Callable, Generator
from types import FrameType
from typing import Any

from ..errors import ClosedError
from . import limits
from .registration import Registration

_registrations: set[Registration] = set()


class _Handler:
    def __init__(self, previous: Callable[[int, FrameType | None], Any] | None) -> None:
        self.previous = previous
        """The handler that this one has replaced, or None for the default action."""
        self._is_draining = False

    def __call__(self, number: int, frame: FrameType | None) -> None:
        own = [it for it in _registrations.copy() if not it.runtime.is_inherited]
        if pending := [it for it in own if not it.drained.is_set()]:
            if not self._is_draining:
                self._is_draining = True
                threading.Thread(target=_drain, args=[pending, number], daemon=True).start()
                return
            # A process manager may send SIGTERM twice, but a second Ctrl-C is impatience.
            if number == signal.SIGTERM:
                return
        has_drained, self._is_draining = self._is_draining, False
        if self.previous:
            self.previous(number, frame)
            return
        signal.signal(number, signal.SIG_DFL)
        if not has_drained:
            return signal.raise_signal(number)
        # An exception runs `with` blocks and deregisters. Other threads get a limited time to end.
        timer = threading.Timer(limits.SHUTDOWN_TIMEOUT + 3, os.kill, [os.getpid(), number])
        timer.daemon = True
        timer.start()
        raise SystemExit(128 + number)


@contextlib.contextmanager
def starting(registration: Registration, handles_signals: bool) -> Generator[None]:
    """Starts a registration, and closes it if the wait for it fails or is interrupted."""
    try:
        if handles_signals:
            _registrations.add(registration)
            registration.ended.listeners.add(lambda: _registrations.discard(registration))
            _wrap_handlers()
        registration.start()
        yield
    except BaseException:
        _registrations.discard(registration)
        registration.close_soon()
        restore_handlers()
        raise


def _wrap_handlers() -> None:
    """Wraps the current handlers. Only the main thread can do that."""
    if threading.current_thread() is not threading.main_thread():
        return
    for number in (signal.SIGTERM, signal.SIGINT):
        previous = signal.getsignal(number)
        if previous == signal.SIG_DFL:
            signal.signal(number, _Handler(None))
        elif callable(previous) and not isinstance(previous, _Handler) and _can_delay(previous):
            signal.signal(number, _Handler(previous))


def restore_handlers() -> None:
    """Removes the wrappers once no registration is left."""
    if _registrations or threading.current_thread() is not threading.main_thread():
        return
    for number in (signal.SIGTERM, signal.SIGINT):
        if isinstance(handler := signal.getsignal(number), _Handler):
            signal.signal(number, handler.previous or signal.SIG_DFL)


def _can_delay(handler: object) -> bool:
    """Returns false for `loop.add_signal_handler`, whose callback runs without the handler."""
    return getattr(handler, "__name__", "") not in ("_sighandler_noop", "__sighandler")


def _drain(registrations: list[Registration], number: int) -> None:
    for registration in registrations:
        with contextlib.suppress(ClosedError):
            registration.runtime.submit(registration.drain())
    for registration in registrations:
        registration.drained.wait()
    if sys.platform == "win32":
        _thread.interrupt_main(signal.Signals(number))
    else:
        # Only a signal to the main thread interrupts its blocking call.
        signal.pthread_kill(threading.main_thread().ident or 0, number)
