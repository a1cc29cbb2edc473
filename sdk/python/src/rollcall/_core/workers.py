"""Coordinates the worker processes of a server, which share one port and therefore one instance.

Callers and drains address the port, so its ID must outlast every worker. One worker at a time, the
holder, keeps the instance registered. The workers use record locks on an empty file, which the
kernel releases when a process dies.
"""

import asyncio
import contextlib
import hashlib
import os
import socket
import sys
import tempfile
import time
from pathlib import Path

from . import limits
from .config import logger

# These are offsets in the file. A worker locks the byte at its PID in each of the two ranges.
_HOLDER = 0
_RANGE = 1 << 32
_READY = _RANGE
_STOPPING = 2 * _RANGE


class Workers:
    """This process's part among the workers. Without `join`, it acts as the only one."""

    def __init__(self) -> None:
        self._file: int | None = None
        self._earlier_siblings = _list_gunicorn_workers()
        self.is_under_gunicorn = bool(self._earlier_siblings)

    def join(self, server: object) -> None:
        """Joins the processes of this machine and network that describe their server alike."""
        network = ""
        with contextlib.suppress(OSError):
            network = os.readlink("/proc/self/ns/net")
        name = hashlib.sha256(repr((socket.gethostname(), network, server)).encode()).hexdigest()
        try:
            if sys.platform != "win32":
                path = Path(tempfile.gettempdir(), f"rollcall-{os.getuid()}-{name[:24]}.lock")
                self._file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
                if os.fstat(self._file).st_uid != os.geteuid():
                    raise PermissionError(f"{path} belongs to another user")
        except OSError as error:
            self.close()
            logger.warning("the workers will replace each other's instance: %s; set TMPDIR", error)

    def mark_ready(self) -> None:
        self._lock("F_TLOCK", _READY + os.getpid())

    def try_hold(self, *, is_ready: bool) -> bool:
        """Becomes the holder if there is none. A worker that is ready has precedence."""
        return (is_ready or not self._is_other_ready()) and self._lock("F_TLOCK", _HOLDER)

    def release(self) -> None:
        self._lock("F_ULOCK", _HOLDER)

    async def wait_for_successor(self) -> bool:
        """Marks this worker as stopping. Returns whether another one goes on serving the port.

        When the whole server stops, each worker gets its signal at about the same time. In a
        reload, gunicorn stops the old workers before the new ones have loaded the application.
        """
        self._lock("F_TLOCK", _STOPPING + os.getpid())
        self._lock("F_ULOCK", _READY + os.getpid())
        started_at = time.monotonic()
        while self._file is not None:
            waited = time.monotonic() - started_at
            if self._is_other_ready():
                if waited > limits.WORKER_SIGNAL_DELAY:
                    return True
            elif waited > limits.SUCCESSOR_TIMEOUT or not self._is_other_starting():
                break
            await asyncio.sleep(limits.WORKER_POLL_INTERVAL)
        return False

    async def wait_for_holder(self) -> None:
        """Returns once the holder has drained the instance, or a new worker serves the port."""
        while not self._lock("F_TEST", _HOLDER) and not self._is_other_ready():
            await asyncio.sleep(limits.WORKER_POLL_INTERVAL)

    def close(self) -> None:
        if self._file is not None:
            os.close(self._file)
            self._file = None

    def _is_other_ready(self) -> bool:
        return not self._lock("F_TEST", _READY, _RANGE)

    def _is_other_starting(self) -> bool:
        later = _list_gunicorn_workers() - self._earlier_siblings
        return any(self._lock("F_TEST", _STOPPING + pid) for pid in later)

    def _lock(self, command: str, offset: int, length: int = 1) -> bool:
        """Returns false if another process has a lock in the range. Windows has no commands."""
        if self._file is None:
            return True
        try:
            os.lseek(self._file, offset, os.SEEK_SET)
            os.lockf(self._file, getattr(os, command), length)
        except BlockingIOError, PermissionError:
            return False
        return True


def _list_gunicorn_workers() -> set[int]:
    """Returns the PIDs of all workers if this process is one of gunicorn on Linux."""
    if os.environ.get("SERVER_SOFTWARE", "").startswith("gunicorn"):
        with contextlib.suppress(OSError):
            parent = os.getppid()
            # The master has the same environment, but its parent runs another program.
            if Path(f"/proc/{parent}/exe").samefile("/proc/self/exe"):
                children = Path(f"/proc/{parent}/task/{parent}/children").read_text()
                return set(map(int, children.split()))
    return set()
