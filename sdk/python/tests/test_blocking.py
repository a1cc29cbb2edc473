"""The blocking API. Comments name the reports that other clients have had."""

import contextlib
import gc
import os
import threading

import pytest
from support import eventually, is_change, list_threads, reserve_closed_port

import rollcall
from rollcall._core import engine, lease, limits, subscription


# python-etcd3 291 and 997: each client leaks its watcher thread, which fails after the close.
def test_no_thread_or_socket_outlives_close(cluster, name, caplog):
    def use():
        with rollcall.connect() as client:
            client.register(name, port=1, checks={"ok": lambda: True})
            view, value = client.discover(name).ready(), client.value(f"/{name}")
            value.get()
            watch = client.watch_instances(name)
            next(watch)
            client.lock(f"/{name}/lock").acquire().release()
            client.group(f"/{name}/group").share(["a"], lambda _, held: held.lost.wait())
        assert view.stale
        assert all(event.type in ("change", "leave") for event in filter(is_change, watch))

    threads = list_threads()
    use()
    descriptors = len(os.listdir("/dev/fd"))
    use()
    eventually(lambda: list_threads() <= threads)
    eventually(lambda: len(os.listdir("/dev/fd")) <= descriptors)
    assert caplog.messages == []


def test_a_client_starts_nothing_until_it_is_used(cluster):
    threads = list_threads()
    client = rollcall.connect()
    client.discover("web").transport()
    client.value("/flag")
    assert list_threads() <= threads


def test_dropped_watches_and_caches_end_their_streams(client, name):
    client.get("/")
    threads = list_threads()
    for _ in range(5):
        client.value(f"/{name}").get()
        client.discover(name).instances()
        for _ in client.watch(f"/{name}"):
            break
    gc.collect()
    eventually(lambda: list_threads() <= threads)


def test_calls_after_close_fail_and_a_waiter_wakes_up(client, name):
    other, errors = rollcall.connect(), []

    def wait():
        with pytest.raises(rollcall.ClosedError) as error:
            other.lock(f"/{name}").acquire()
        errors.append(error)

    with client.lock(f"/{name}"):
        thread = threading.Thread(target=wait)
        thread.start()
        eventually(lambda: len(client.list(f"/{name}")) == 2)
        other.close()
        thread.join()
        assert (len(errors), len(client.list(f"/{name}"))) == (1, 1)
    for call in (lambda: other.get("/"), lambda: other.watch("/"), other.value("/").get):
        with pytest.raises(rollcall.ClosedError):
            call()
    other.close()


# python-etcd3 88: a watch without a server never returns.
def test_without_a_member_calls_time_out_and_were_not_applied():
    with (
        reserve_closed_port() as port,
        rollcall.connect(f"127.0.0.1:{port}", timeout=0.1) as client,
    ):
        for call in (
            lambda: client.put("/a", "1"),
            lambda: client.register("web", port=1),
            client.value("/a").get,
            client.discover("web").instances,
            client.lock("/a", timeout=0).acquire,
        ):
            with pytest.raises(rollcall.UnavailableError, match=r"127\.0\.0\.1") as error:
                call()
            assert error.value.outcome == "not-applied"


# python-etcd3 187, kazoo 381, 405 and 426: a callback that calls or stops its client deadlocks.
def test_work_can_call_and_close_its_own_client(client, name):
    own, done = rollcall.connect(), threading.Event()

    def work(key, _):
        with own.lock(f"/{name}/lock"):
            own.put(f"/{name}/result", next(own.watch(f"/{name}")).type)
        own.close()
        done.set()

    own.group(f"/{name}/group").share(["a"], work)
    assert done.wait(20)
    assert client.get(f"/{name}/result").text == "snapshot"


def test_work_that_raises_is_logged_and_runs_again_with_its_token(client, name, caplog):
    tokens = []

    def work(key, held):
        tokens.append(held.fencing_token)
        if len(tokens) == 1:
            raise SystemExit("secret")
        held.lost.wait()

    with client.group(f"/{name}").share(["a"], work):
        eventually(lambda: len(tokens) == 2)
        (problem,) = eventually(
            lambda: [
                node
                for node in client.list(f"/{name}", recursive=True)
                if "/problems/" in node.path
            ]
        )
    assert tokens[0] == tokens[1]
    assert "SystemExit" in problem.text and "secret" not in problem.text
    assert "secret" in caplog.text


def test_a_check_that_blocks_is_critical_and_delays_nothing_else(client, name):
    blocked_calls, block, unblock = [], threading.Event(), threading.Event()

    def check():
        if block.is_set():
            blocked_calls.append(1)
            unblock.wait()

    options = {"checks": {"slow": check}, "check_interval": 0.02, "check_timeout": 0.05}
    registration = client.register(name, port=1, **options)
    eventually(lambda: registration.instance.state == "UP")
    block.set()
    eventually(lambda: blocked_calls)
    eventually(lambda: {"check_timeout", "no_response"} & set(registration.instance.reasons))
    client.put(f"/{name}", "works")
    assert len(blocked_calls) == 1
    unblock.set()
    eventually(lambda: not registration.instance.reasons)


def test_a_rejected_check_raises_and_leaves_the_registration_working(client, name):
    registration = client.register(name, port=1)
    with pytest.raises(rollcall.RollcallError, match="512"):
        registration.report_check("x" * 600, "critical")
    registration.report_check("db", "critical", "é" * 5000)
    eventually(lambda: registration.instance.state == "DOWN")


# python-etcd3 152: a watch buffers without a limit.
def test_a_watch_pauses_for_a_slow_consumer_and_misses_nothing(client, name, monkeypatch):
    monkeypatch.setattr(limits, "WATCH_BACKLOG_BYTES_MAX", 5 * limits.EVENT_OVERHEAD_BYTES)
    with client.watch(f"/{name}") as watch:
        next(watch)
        for number in range(30):
            client.put(f"/{name}", str(number))
        assert watch._watch._queue.qsize() <= 6
        assert [int(next(filter(is_change, watch)).node.data) for _ in range(30)] == list(range(30))


def test_a_block_that_has_lost_its_lock_raises(client, name):
    with pytest.raises(rollcall.LockLostError), client.lock(f"/{name}") as held:
        client.delete(held.path)
        assert held.lost.wait(20)


def test_a_nested_lock_fails_instead_of_blocking_forever(client, name):
    lock = client.lock(f"/{name}")
    with lock, pytest.raises(rollcall.InvalidArgumentError, match="not reentrant"), lock:
        pass


def test_threads_that_share_a_lock_object_exclude_each_other(client, name):
    lock = client.lock(f"/{name}/lock")
    client.put(f"/{name}/count", "0")

    def increment():
        with lock:
            client.put(f"/{name}/count", str(int(client.get(f"/{name}/count").data) + 1))

    threads = [threading.Thread(target=increment) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert client.get(f"/{name}/count").text == "8"


def test_close_inside_a_block_does_not_pass_the_lock_on(client, name):
    own = rollcall.connect()
    with pytest.raises(rollcall.LockLostError), own.lock(f"/{name}") as held:
        own.close()
        assert held.lost
        with pytest.raises(rollcall.LockHeldError):
            client.lock(f"/{name}", timeout=0).acquire()


def test_invalid_arguments_fail_at_once(client, name):
    async def work(*_):
        pass

    for call in (
        lambda: client.register(name, port=0),
        lambda: client.register("a/b", port=1),
        lambda: client.register(name, port=1, checks={"a": "fine"}),
        lambda: client.register(name, port=1, checks={"a": work}),
        lambda: client.put("no slash//", ""),
        lambda: client.create("no slash//"),
        lambda: next(client.watch("//")),
        lambda: client.watch("/a", scope="all"),
        lambda: client.semaphore(f"/{name}", 0).acquire(),
        lambda: client.group(f"/{name}").share("abc", print),
        lambda: client.group(f"/{name}").share(["a"], work),
        lambda: client.group(f"/{name}").share([""], print).wait(20),
    ):
        with pytest.raises(rollcall.InvalidArgumentError):
            call()
    with pytest.raises(TypeError, match="'tag'"):
        client.register(name, port=1, tag={})


def test_close_does_not_pass_on_a_lock_that_was_acquired_and_not_released(client, name, caplog):
    with rollcall.connect() as own:
        held = own.lock(f"/{name}").acquire()
    assert held.lost and "not released" in caplog.text
    with pytest.raises(rollcall.LockHeldError):
        client.lock(f"/{name}", timeout=0).acquire()


def test_close_takes_locks_away_only_after_the_drain(cluster, name):
    own = rollcall.connect()
    registration = own.register(name, port=1)
    closing = threading.Thread(target=own.close)
    with own.lock(f"/{name}").acquire() as held:
        closing.start()
        held.lost.wait()
        has_drained = registration.wait(0)
    closing.join()
    assert has_drained


def test_a_process_refuses_locks_and_watches_beyond_its_limits(client, name, monkeypatch):
    for kind, create, end in (
        (lease.Lease, lambda it: it.create_ephemeral(f"/{name}-", sequential=True), "release"),
        (subscription.Subscription, lambda it: it.watch(f"/{name}"), "close"),
    ):
        monkeypatch.setattr(kind, "_quota", engine.Quota(2, "things", "end one"))
        with rollcall.connect() as other, create(client), create(other) as second:
            with pytest.raises(rollcall.RollcallError, match="already has 2 things") as error:
                create(client)
            assert (error.value.code, error.value.outcome) == ("OVERLOADED", "not-applied")
            getattr(second, end)()
            eventually(lambda kind=kind: len(kind._quota.users) == 1)
            getattr(create(client), end)()


@pytest.mark.slow
def test_of_a_thousand_locks_those_within_the_limit_are_kept(client, name):
    held = []
    for number in range(1000):
        with contextlib.suppress(rollcall.RollcallError):
            held.append(client.lock(f"/{name}/{number}").acquire())
    assert len(held) == limits.LEASES_MAX
    assert not held[0].lost.wait(limits.LEASE_TIMEOUT + 2)
    assert not any(it.lost for it in held)
    for it in held:
        it.release()
