"""Forks, signals and the exit of the interpreter. Comments name the reports of other clients."""

import contextlib
import signal
import subprocess
import sys

import pytest
from support import eventually, run_script, start_script


@contextlib.contextmanager
def expect_deregistration(client, name):
    """Checks that an instance of the block leaves by itself, and not after a timeout."""
    with client.watch_instances(name) as watch:
        next(watch)
        yield
        assert next(event for event in watch if event.type == "leave").reason == "closed"


# kazoo 554, grpc 13464: a client that was used before a fork hangs in the child.
def test_a_forked_child_has_its_own_connection_and_leaves_the_parent_intact(cluster, name):
    script = """
        import warnings
        warnings.simplefilter("ignore", DeprecationWarning)
        client = rollcall.connect()
        client.register(name, port=1)
        client.put(f"/{name}/flag", "0")
        flag, view = client.value(f"/{name}/flag"), client.discover(name).ready()
        flag.get()
        watch = client.watch_instances(name)
        next(watch)
        with client.lock(f"/{name}/lock") as held:
            for number in "123":
                if (pid := os.fork()) == 0:
                    client.put(f"/{name}/flag", number)
                    print(flag.get().text, len(view.instances()), bool(held.lost))
                    try:
                        next(watch)
                    except rollcall.ClosedError:
                        held.release()
                    client.close()
                    os._exit(0) if number == "1" else sys.exit()
                assert os.waitpid(pid, 0)[1] == 0
                while flag.get().text != number:
                    time.sleep(0.01)
            print(bool(held.lost), len(client.list(f"/{name}/lock")))
        client.register(name, port=2)
        print(next(event for event in watch if event.type == "join").instance.port)
    """
    children = [word for number in "123" for word in (number, "1", "True")]
    assert run_script(script, name) == [*children, "False", "1", "2"]


# grpc 25364: `grpc.aio` prints errors once a second event loop uses it.
def test_an_application_can_use_grpc_aio_and_several_loops_beside_the_client(cluster, name):
    script = """
        import grpc
        client = rollcall.aio.connect()
        async def main():
            async with grpc.aio.insecure_channel(os.environ["ROLLCALL_ENDPOINTS"]) as channel:
                check = channel.unary_unary("/grpc.health.v1.Health/Check")
                for _ in range(10):
                    _, node = await asyncio.gather(check(b""), client.put(f"/{name}", "x"))
            print(node.version)
        asyncio.run(main())
        asyncio.run(main())
    """
    assert run_script(script, name) == ["9", "19"]


# python-consul 47 and 226, python-etcd3 997: warnings and tracebacks at the exit.
def test_the_exit_closes_an_open_client_silently(client, name):
    script = """
        client = rollcall.connect()
        client.register(name, port=1)
        lock = client.lock(f"/{name}/lock")
        is_held = threading.Event()
        def hold():
            with lock.acquire() as held:
                is_held.set()
                held.lost.wait()
        threading.Thread(target=hold, daemon=True).start()
        is_held.wait()
        client.create_ephemeral(f"/{name}/node")
        watch = client.watch(f"/{name}")
        started = threading.Event()
        group = client.group(f"/{name}/group")
        group.share(["a"], lambda _, held: (started.set(), held.lost.wait()))
        started.wait()
    """
    with expect_deregistration(client, name):
        run_script(script, name)
    assert [node for node in client.list(f"/{name}", recursive=True) if node.ephemeral] == []


# kazoo 147: a callback that blocks forever keeps the process from exiting.
@pytest.mark.slow
def test_work_that_never_returns_delays_the_exit_and_keeps_its_key(client, name):
    script = """
        rollcall._core.limits.SHUTDOWN_TIMEOUT = 1
        started = threading.Event()
        group = rollcall.connect().group(f"/{name}")
        group.share(["a"], lambda *_: (started.set(), time.sleep(999)))
        started.wait()
    """
    with start_script(script, name) as process:
        assert process.wait(40) == 0
    assert client.get(f"/{name}/keys/a")


# python-etcd3 47: Ctrl-C does not interrupt a watch.
def test_ctrl_c_interrupts_a_watch_and_a_wait_for_a_lock(client, name):
    script = """
        signal.signal(signal.SIGINT, signal.default_int_handler)
        client = rollcall.connect()
        try:
            for event in client.watch(f"/{name}"):
                print("watching")
        except KeyboardInterrupt:
            try:
                client.lock(f"/{name}").acquire()
            except KeyboardInterrupt:
                time.sleep(999)
    """
    with client.lock(f"/{name}"), start_script(script, name) as process:
        assert process.stdout.readline() == "watching\n"
        process.send_signal(signal.SIGINT)
        eventually(lambda: len(client.list(f"/{name}")) == 2)
        process.send_signal(signal.SIGINT)
        eventually(lambda: len(client.list(f"/{name}")) == 1)
        assert process.poll() is None


@pytest.mark.parametrize(
    ("setup", "exit_code"),
    [("", 128 + signal.SIGTERM), ("signal.signal(signal.SIGTERM, lambda *_: sys.exit(3))", 3)],
)
def test_sigterm_takes_effect_after_the_drain_even_if_it_is_sent_twice(
    client, name, setup, exit_code
):
    script = f"""
        {setup}
        with rollcall.connect() as client:
            client.register(name, port=1)
            # The drain cannot end between the two signals while the client's loop waits.
            gate = threading.Event()
            client._core.get_engine().runtime.post(gate.wait)
            try:
                signal.raise_signal(signal.SIGTERM)
                signal.raise_signal(signal.SIGTERM)
                gate.set()
                time.sleep(999)
            finally:
                gate.set()
                print(client.discover(name).instances()[0].state)
    """
    with expect_deregistration(client, name), start_script(script, name) as process:
        assert process.communicate(timeout=100) == ("DRAINING\n", "")
        assert process.returncode == exit_code


def test_closing_the_last_registration_restores_the_signal_handlers(client, name):
    before = signal.getsignal(signal.SIGTERM)
    with client.register(name, port=1):
        assert signal.getsignal(signal.SIGTERM) != before
    assert signal.getsignal(signal.SIGTERM) == before


def test_a_process_that_gevent_has_patched_gets_an_error_instead_of_a_hang(cluster):
    script = """
from gevent import monkey
monkey.patch_all()
import rollcall
try:
    rollcall.connect().get("/")
except rollcall.InvalidArgumentError as error:
    print(error)
"""
    result = subprocess.run([sys.executable, "-c", script], capture_output=True, timeout=30)
    assert (b"gevent has replaced" in result.stdout, result.returncode) == (True, 0)
