import contextlib
import http.server
import os
import socket
import subprocess
import sys
import textwrap
import threading
import time

# A slow machine can exceed these limits of the SDK, and no test here is about a hung member.
PATIENT_LIMITS = dict.fromkeys(
    [
        "CALL_TIMEOUT",
        "READY_TIMEOUT",
        "SILENCE_MAX",
        "DRAIN_CONFIRMATION_TIMEOUT",
        "SHUTDOWN_TIMEOUT",
    ],
    30.0,
)


def eventually(predicate, timeout=40):
    """Returns the predicate's first true result. The timeout only detects a hang."""
    deadline = time.monotonic() + timeout
    while not (result := predicate()):
        assert time.monotonic() < deadline, "the condition did not become true"
        time.sleep(0.01)
    return result


def is_change(event):
    """A busy member can make any watch stale for a moment."""
    return event.type not in ("stale", "live")


def find_free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


@contextlib.contextmanager
def reserve_closed_port():
    """Yields a port that refuses connections, and that no other process can take meanwhile."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound.getsockname()[1]


def list_threads():
    return {thread for thread in threading.enumerate() if "process_request" not in thread.name}


@contextlib.contextmanager
def start_python(*arguments, **options):
    """Runs Python in a process group of its own, and kills what is left of that."""
    with subprocess.Popen(
        [sys.executable, "-u", *arguments],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
        **options,
    ) as process:
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, 9)


def start_script(code, *arguments):
    prelude = "import asyncio, os, signal, sys, threading, time, rollcall\nname = sys.argv[1]\n"
    prelude += f"vars(rollcall._core.limits).update({PATIENT_LIMITS})\n"
    return start_python("-c", prelude + textwrap.dedent(code), *arguments)


def run_script(code, *arguments):
    """Returns the words that a script prints. It must exit with 0, and print no warning."""
    with start_script(code, *arguments) as process:
        output, errors = process.communicate(timeout=100)
    assert (process.returncode, errors) == (0, ""), output + errors
    return output.split()


@contextlib.contextmanager
def serve(respond):
    """Runs an HTTP server, and yields its port. `respond` returns a status, headers and a body."""

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def do_GET(self):
            self.rfile.read(int(self.headers.get("content-length", 0)))
            if (response := respond(self)) is None:
                self.close_connection = True
                return
            status, headers, body = response
            self.send_response(status)
            for header in {"content-length": len(body), **headers}.items():
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(body.encode())

        do_POST = do_GET  # noqa: N815

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
