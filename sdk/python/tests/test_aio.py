"""The asyncio API."""

import asyncio
import functools
import time

import httpx
import pytest
from support import eventually, is_change, serve

import rollcall


def with_async_client(test):
    """Runs a test on a new loop, and passes it an asyncio client as `aio`."""

    def run(client, name):
        async def main():
            async with rollcall.aio.connect() as aio, asyncio.timeout(100):
                await test(aio, client, name)

        asyncio.run(main())

    return run


def test_both_apis_have_the_same_classes_and_methods():
    def list_methods(module):
        return {
            (kind, method)
            for kind, value in vars(module).items()
            if isinstance(value, type) and value.__module__ == module.__name__ and kind[0] != "_"
            for method in dir(value)
            if method[0] != "_"
        }

    assert list_methods(rollcall.aio) == list_methods(rollcall.blocking) | {("Client", "lifespan")}


@with_async_client
async def test_values_are_written_read_and_watched(aio, client, name):
    path = f"/{name}/a"
    value, watch = aio.value(path), aio.watch(path)
    assert (await value.get(), (await anext(watch)).nodes) == (None, ())
    node = await aio.create(path, "1")
    await aio.put(path, b"2", version=node.version)
    with pytest.raises(rollcall.BadVersionError):
        await aio.put(path, "3", version=node.version)
    assert await aio.list(f"/{name}") == (await aio.get(path),)
    await aio.delete(path)
    changes = (event.type async for event in watch if is_change(event))
    assert [await anext(changes) for _ in range(3)] == ["created", "changed", "deleted"]
    await changes.aclose()
    watch.close()
    assert [event async for event in watch] == []
    async with await aio.create_ephemeral(path, "e", sequential=True) as held:
        assert client.get(held.path).ephemeral
    assert client.get(held.path) is None


@with_async_client
async def test_a_server_with_an_async_check_is_discovered_and_called(aio, client, name):
    loops = set()

    async def check():
        loops.add(asyncio.get_running_loop())

    with serve(lambda request: (200, {}, request.path)) as port:
        async with await aio.register(name, port=port, checks={"own": check}):
            view = await aio.discover(name).ready()
            async with httpx.AsyncClient(transport=view.transport()) as http:
                assert (await http.get(f"http://{name}/a?b=1")).text == "/a?b=1"
            async with view.pick() as instance:
                assert (instance,) == await view.instances()
    assert loops == {asyncio.get_running_loop()}


@with_async_client
async def test_a_check_that_returns_a_coroutine_is_awaited(aio, client, name):
    async def check(result):
        return result

    checks = {"a": lambda: check(True), "b": functools.partial(check, True)}
    await aio.register(name, port=1, checks=checks)
    await aio.discover(name).ready()


@with_async_client
async def test_the_client_works_on_while_the_loop_is_blocked(aio, client, name):
    value = aio.value(f"/{name}")
    await value.get()
    client.put(f"/{name}", "1")
    eventually(lambda: value._get().node)
    assert (await value.get()).text == "1"


@pytest.mark.slow
@with_async_client
async def test_a_loop_that_is_blocked_beyond_the_lease_keeps_its_lock(aio, client, name):
    async with aio.lock(f"/{name}") as held:
        time.sleep(12)
        assert not held.lost
        assert client.get(held.path)


@with_async_client
async def test_a_lost_lock_cancels_its_block(aio, client, name):
    with pytest.raises(rollcall.LockLostError):
        async with aio.election(f"/{name}").campaign("me") as held:
            assert (await aio.election(f"/{name}").leader()).text == "me"
            await aio.delete(held.path)
            await asyncio.Event().wait()
    assert asyncio.current_task().cancelling() == 0


@with_async_client
async def test_a_cancellation_at_any_moment_leaves_no_place_behind(aio, client, name):
    async def hold():
        async with aio.lock(f"/{name}"):
            await asyncio.Event().wait()

    for step in range(20):
        task = asyncio.create_task(hold())
        await asyncio.sleep(step / 1000)
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled()
    async with aio.semaphore(f"/{name}", 1, timeout=30):
        pass


@with_async_client
async def test_a_key_that_is_withdrawn_cancels_its_task(aio, client, name):
    events = asyncio.Queue()

    async def work(key, held):
        events.put_nowait(("start", key))
        try:
            await asyncio.Event().wait()
        finally:
            events.put_nowait(("stop", key, bool(held.lost)))

    group = aio.group(f"/{name}")
    async with group.share(["a"], work, value="me") as share:
        assert await events.get() == ("start", "a")
        assert [node.text for node in await group.participants()] == ["me"]
        await share.set_keys([])
        assert await events.get() == ("stop", "a", True)
    assert await share.wait(20)
    assert await group.participants() == ()


def test_keys_are_given_up_when_their_loop_ends(client, name):
    aio = rollcall.aio.connect()

    async def main():
        started = asyncio.Event()

        async def work(key, held):
            started.set()
            await asyncio.Event().wait()

        aio.group(f"/{name}").share(["a"], work)
        await started.wait()

    asyncio.run(main())
    try:
        eventually(lambda: client.group(f"/{name}").participants() == ())
    finally:
        asyncio.run(aio.close())


@with_async_client
async def test_a_task_is_cancelled_only_once_so_that_it_can_clean_up(aio, client, name):
    started, steps = asyncio.Event(), []

    async def work(key, held):
        started.set()
        try:
            await asyncio.Event().wait()
        finally:
            # The member's order to stop arrives during these calls.
            for _ in range(20):
                steps.append(await aio.put(f"/{name}/progress", key))

    async with aio.group(f"/{name}/group").share(["a"], work):
        await started.wait()
    assert len(steps) == 20


@with_async_client
async def test_an_early_release_does_not_cancel_the_block(aio, client, name):
    async with aio.lock(f"/{name}/lock") as held:
        await held.release()
        await aio.put(f"/{name}/after", "")
    assert client.get(f"/{name}/after")


@with_async_client
async def test_a_server_has_a_shared_penalty_while_its_loop_is_blocked(aio, client, name):
    for port in (1, 2):
        client.register(name, port=port)
    own = (await aio.register(name, port=3)).instance.id
    discovery = client.discover(name).ready(3)
    view = discovery._get()

    def report_until_penalized():
        view.runtime.post(lambda: view.connection.send_signal(name, own, "overdue"))
        time.sleep(0.3)
        return own in view.balancer.penalized

    eventually(report_until_penalized)
    await asyncio.to_thread(eventually, lambda: not view.balancer.penalized)
