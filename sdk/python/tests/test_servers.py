"""Real uvicorn and gunicorn servers, which must lose no call when they start and stop."""

import contextlib
import itertools
import os
import signal
import subprocess
import threading

import httpx
import pytest
from support import eventually, find_free_port, is_change, start_python

from rollcall.testing import find_command

pytestmark = pytest.mark.slow

ASGI_APP = """
import asyncio, os, time, rollcall, fastapi
time.sleep(float(os.environ.get("START_TIME", 0)))
name, port = os.environ["NAME"], int(os.environ["PORT"])
client = rollcall.aio.connect(timeout=float(os.environ.get("TIMEOUT", 20)))
flag = client.value(f"/{name}")
if os.environ.get("USE_AT_IMPORT"):
    asyncio.run(flag.get())
app = fastapi.FastAPI(lifespan=client.lifespan(name, port=port))

@app.post("/")
async def respond():
    return int((await flag.get()).data)
"""
WSGI_APP = """
import os, time, rollcall
client = rollcall.connect()
flag = client.value(f"/{os.environ['NAME']}")

def app(environment, start_response):
    start_response("200 OK", [])
    return [flag.get().data]

def post_worker_init(worker):
    time.sleep(float(os.environ.get("START_TIME", 0)))
    client.register(os.environ["NAME"], port=int(os.environ["PORT"]), timeout=20)
    worker.log.info("startup complete")
"""
GUNICORN = "gunicorn app:app --bind 127.0.0.1:{port} --workers 2 --no-control-socket"
UVICORN_WORKERS = f"{GUNICORN} --worker-class uvicorn_worker.UvicornWorker"


@pytest.fixture
def start(tmp_path, name):
    def start(code, command, **variables):
        (tmp_path / "app.py").write_text(code)
        port = find_free_port()
        environment = os.environ | {"NAME": name, "PORT": str(port)} | variables
        arguments = command.format(port=port).split()
        if arguments[0] == "uvicorn":
            arguments.append("--no-access-log")
        return start_python("-m", *arguments, cwd=tmp_path, env=environment)

    return start


@contextlib.contextmanager
def calling(view):
    """Sends POSTs during the block, and yields the list of their results."""
    results, done = [], threading.Event()

    def call():
        with httpx.Client(transport=view.transport(), timeout=40) as http:
            while not done.wait(0.005):
                try:
                    results.append(http.post(f"http://{view.service}/").text)
                except httpx.HTTPError as error:
                    results.append(repr(error))

    caller = threading.Thread(target=call)
    caller.start()
    try:
        eventually(lambda: results)
        yield results
    finally:
        done.set()
        caller.join()


def wait_for_workers(server, count):
    """Returns once that many more workers have started the application."""
    lines = (line for line in server.stderr if "startup complete" in line)
    assert len(list(itertools.islice(lines, count))) == count


@pytest.mark.parametrize(
    ("code", "command", "workers", "variables"),
    [
        (ASGI_APP, "uvicorn app:app --port {port}", 1, {}),
        (ASGI_APP, "uvicorn app:app --port {port} --workers 2", 2, {}),
        (ASGI_APP, UVICORN_WORKERS, 2, {}),
        (ASGI_APP, f"{UVICORN_WORKERS} --preload", 2, {}),
        (ASGI_APP, f"{UVICORN_WORKERS} --preload", 2, {"USE_AT_IMPORT": "1"}),
        (WSGI_APP, f"{GUNICORN} --preload --config app.py", 2, {}),
    ],
    ids=["uvicorn", "uvicorn-workers", "gunicorn", "preload", "preload-connected", "wsgi"],
)
def test_a_server_is_replaced_without_a_failed_call(
    client, name, start, code, command, workers, variables
):
    client.put(f"/{name}", "1")
    view = client.discover(name)
    with start(code, command, **variables) as old, start(code, command, **variables) as new:
        wait_for_workers(old, workers)
        with calling(view.ready(2, timeout=40)) as results:
            with client.watch_instances(name) as watch:
                assert len(next(watch).instances) == 2
                old.terminate()
                _, errors = old.communicate(timeout=40)
                events = list(itertools.islice(filter(is_change, watch), 2))
            client.put(f"/{name}", "2")
            eventually(lambda: "2" in results)
        assert new.poll() is None
    assert set(results) == {"1", "2"}
    assert "Traceback" not in errors
    summary = [(event.type, event.instance.state, event.reason) for event in events]
    assert summary == [("change", "DRAINING", ""), ("leave", "DRAINING", "closed")]


def reload(server, _port):
    server.send_signal(signal.SIGHUP)


def exceed_max_requests(_server, port):
    httpx.post(f"http://127.0.0.1:{port}/", timeout=40, trust_env=False)


RECYCLING = pytest.mark.parametrize(
    ("code", "command", "recycle"),
    [
        (ASGI_APP, f"{UVICORN_WORKERS} --workers 1", reload),
        (ASGI_APP, UVICORN_WORKERS, reload),
        (ASGI_APP, f"{UVICORN_WORKERS} --workers 1 --max-requests 1", exceed_max_requests),
        (WSGI_APP, f"{GUNICORN} --config app.py --workers 1 --max-requests 1", exceed_max_requests),
    ],
    ids=["reload-one", "reload-two", "max-requests", "max-requests-wsgi"],
)


@RECYCLING
def test_a_server_stays_up_while_its_workers_are_replaced(
    client, name, start, code, command, recycle
):
    client.put(f"/{name}", "1")
    # A worker needs longer to start than an instance outlasts a closed connection.
    with start(code, command, START_TIME="2.5") as server:
        (first,) = client.discover(name).ready(timeout=40).instances()
        with client.watch_instances(name) as watch:
            next(watch)
            recycle(server, first.port)
            event = next(filter(is_change, watch))
    assert (event.type, event.instance.id, event.instance.state) == ("change", first.id, "UP")
    assert event.instance.incarnation > first.incarnation


@RECYCLING
def test_a_drain_outlasts_the_workers(client, name, start, code, command, recycle):
    client.put(f"/{name}", "1")
    view = client.discover(name)
    with start(code, command) as server:
        first = view.ready(timeout=40).instances()[0]
        drain = [find_command(), "drain", f"{name}/{first.id}", "--force", "--reason=test"]
        subprocess.run(drain, check=True, capture_output=True)
        drained = view.instances()[0].incarnation
        recycle(server, first.port)
        eventually(
            lambda: any(
                it.incarnation > drained and it.state != "STARTING" for it in view.instances()
            ),
            40,
        )
        assert [(it.id, it.state) for it in view.instances()] == [(first.id, "DRAINING")]


def test_another_worker_takes_over_from_one_that_is_killed(client, name, start):
    with start(ASGI_APP, f"{UVICORN_WORKERS} --workers 1 --preload", USE_AT_IMPORT="1") as server:
        (first,) = client.discover(name).ready(timeout=40).instances()
        holder = int(next(it for it in server.stderr if "Booting worker" in it).split()[-1])
        server.send_signal(signal.SIGTTIN)
        wait_for_workers(server, 2)
        with client.watch_instances(name) as watch:
            assert next(watch).instances == (first,)
            # The master must not start a replacement.
            server.send_signal(signal.SIGSTOP)
            os.kill(holder, signal.SIGKILL)
            event = next(filter(is_change, watch))
    assert (event.type, event.instance.id, event.instance.state) == ("change", first.id, "UP")


def test_a_second_server_on_a_busy_port_leaves_the_first_registered(client, name, start):
    with start(ASGI_APP, "uvicorn app:app --port {port}"):
        view = client.discover(name).ready(timeout=40)
        (first,) = view.instances()
        command = f"uvicorn app:app --port {first.port}"
        with start(ASGI_APP, command, PORT=str(first.port), TIMEOUT="1") as second:
            assert "already in use" in second.communicate(timeout=40)[1]
        assert client.discover(name).instances() == (first,)


def test_a_server_starts_during_an_outage_and_registers_afterwards(
    rollcall_cluster, rollcall_client, name, start
):
    rollcall_cluster.stop()
    with start(ASGI_APP, "uvicorn app:app --port {port}", TIMEOUT="0.2") as server:
        eventually(lambda: "Uvicorn running" in server.stderr.readline())
        rollcall_cluster.start()
        rollcall_client.discover(name).ready(timeout=40)
