"""A throwaway cluster for tests. It runs the `rollcall` command, which you install separately."""

import contextlib
import os
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Self

from .blocking import connect
from .errors import RollcallError

_START_TIMEOUT = 60


class Cluster:
    """One real member on free loopback ports, with a temporary directory.

    The command is ROLLCALL_BIN, else `rollcall` in node_modules/.bin or on the PATH. The member
    exits with this process, even if that is killed.
    """

    def __init__(self) -> None:
        self._command = find_command()
        self._directory = tempfile.TemporaryDirectory(prefix="rollcall-")
        self._process: subprocess.Popen[bytes] | None = None
        try:
            # Another process can take a port before the member listens on it.
            with contextlib.suppress(RuntimeError):
                return self._start_on_free_ports()
            self.stop()
            self._start_on_free_ports()
        except BaseException:
            self.close()
            raise

    def _start_on_free_ports(self) -> None:
        with contextlib.ExitStack() as stack:
            sockets = [
                stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)
            ]
            self._ports = [each.getsockname()[1] for each in sockets]
        self.endpoints = f"127.0.0.1:{self._ports[0]}"
        """The value for `connect` or ROLLCALL_ENDPOINTS."""
        self.http_url = f"http://127.0.0.1:{self._ports[2]}"
        self.start()

    def start(self) -> None:
        """Starts the member again after `stop`, with its data, and waits until it serves."""
        if self._process:
            return
        client_port, peer_port, http_port = self._ports
        log = Path(self._directory.name, "log")
        arguments = [
            "serve",
            "--name=r1",
            f"--data-dir={Path(self._directory.name, f'data-{peer_port}')}",
            f"--initial-members=r1=127.0.0.1:{peer_port}",
            f"--client-port={client_port}",
            f"--http-port={http_port}",
            "--exit-with-parent",
        ]
        environment = {k: v for k, v in os.environ.items() if not k.startswith("ROLLCALL_")}
        with log.open("ab") as output:
            self._process = subprocess.Popen(
                [self._command, *arguments],
                env=environment,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
            )
        deadline = time.monotonic() + _START_TIMEOUT
        while self._process.poll() is None and time.monotonic() < deadline:
            client = connect(self.endpoints, token="", ca="", cert="", key="", namespace="")
            with client, contextlib.suppress(RollcallError):
                client.get("/", timeout=1)
                return
        raise RuntimeError(f"the member did not start; its log is:\n{log.read_text()}")

    def stop(self) -> None:
        """Kills the member, which simulates an outage."""
        if process := self._process:
            self._process = None
            with process:
                process.kill()

    def close(self) -> None:
        self.stop()
        self._directory.cleanup()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def find_command() -> str:
    """Returns the path of the `rollcall` command."""
    local = [str(it / "node_modules" / ".bin") for it in (Path.cwd(), *Path.cwd().parents)]
    path = os.pathsep.join([*local, os.environ.get("PATH", "")])
    if command := os.environ.get("ROLLCALL_BIN") or shutil.which("rollcall", path=path):
        return command
    raise RuntimeError("the rollcall command was not found; install it, or set ROLLCALL_BIN")
