"""Real uvicorn and gunicorn servers, which must lose no call when they start and stop."""

import os
import signal
import threading

import httpx
import pytest
from support import eventually, find_free_port, start_python

pytestmark = pytest.mark.slow

ASGI_APP = """
import asyncio, os, rollcall, fastapi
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
import os, rollcall
client = rollcall.connect()
flag = client.value(f"/{os.environ['NAME']}")

def app(environment, start_response):
    start_response("200 OK", [])
    return [flag.get().data]

def post_worker_init(worker):
    client.register(os.environ["NAME"], port=int(os.environ["PORT"]))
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
    view, results, done = client.discover(name), [], threading.Event()

    def call():
        with httpx.Client(transport=view.transport(), timeout=20) as http:
            while not done.wait(0.005):
                try:
                    results.append(http.post(f"http://{name}/").text)
                except httpx.HTTPError as error:
                    results.append(repr(error))

    with start(code, command, **variables) as old, start(code, command, **variables) as new:
        view.ready(2 * workers, timeout=40)
        caller = threading.Thread(target=call)
        caller.start()
        try:
            eventually(lambda: results)
            with client.watch_instances(name) as watch:
                next(watch)
                old.terminate()
                _, errors = old.communicate(timeout=40)
                events = [next(watch) for _ in range(2 * workers)]
            client.put(f"/{name}", "2")
            eventually(lambda: "2" in results)
        finally:
            done.set()
            caller.join()
        assert new.poll() is None
    assert set(results) == {"1", "2"}
    assert "Traceback" not in errors
    summary = sorted((event.type, event.instance.state, event.reason) for event in events)
    assert (
        summary
        == [("change", "DRAINING", "")] * workers + [("leave", "DRAINING", "closed")] * workers
    )


def test_gunicorn_replaces_a_killed_worker_and_its_instance(client, name, start):
    view = client.discover(name)
    with start(ASGI_APP, f"{UVICORN_WORKERS} --preload", USE_AT_IMPORT="1"):
        killed = view.ready(2, timeout=40).instances()[0].id
        os.kill(int(killed.rpartition("-")[2]), signal.SIGKILL)
        eventually(lambda: killed not in [instance.id for instance in view.instances()])
        view.ready(2, timeout=40)


def test_the_old_workers_serve_through_a_reload_until_the_new_ones_do(client, name, start):
    with start(f"import time; time.sleep(1)\n{ASGI_APP}", UVICORN_WORKERS) as server:
        client.discover(name).ready(2, timeout=40)
        with client.watch_instances(name) as watch:
            next(watch)
            server.send_signal(signal.SIGHUP)
            states = (event.instance.state for event in watch)
            assert next(state for state in states if state != "STARTING") == "UP"
            assert "DRAINING" in states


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
