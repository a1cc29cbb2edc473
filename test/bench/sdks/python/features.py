"""The Python calls of ../../workloads/feature-table.mjs. A read returns its entries or bytes."""

import asyncio
import json

INSTANCE = {"address": "10.9.9.9", "port": 80}


def create_value(size):
    return b"x" * (100 * size)


class RollcallFeatures:
    def __init__(self, client):
        self.client = client
        self.checked = None
        self.reports = 0

    async def register(self, _):
        await (await self.client.register("web", **INSTANCE, handle_signals=False)).close()

    async def report_check(self, _):
        if self.checked is None:
            options = {"address": "10.1.0.0", "port": 81, "handle_signals": False}
            self.checked = await self.client.register("checked-python", **options)
        self.reports += 1
        await self.checked.report_check("cache", "warning" if self.reports % 2 else "passing")

    async def list_instances(self, _):
        with self.client.watch_instances("web") as events:
            return len((await anext(events)).instances)

    async def write_value(self, size):
        await self.client.put("/value", create_value(size))

    async def read_value(self, _):
        return len((await self.client.get("/value")).data)

    async def list_values(self, _):
        return len(await self.client.list("/config"))

    async def watch_values(self, _):
        with self.client.watch("/config", scope="children") as events:
            return len((await anext(events)).nodes)

    async def create_value(self, _):
        await self.client.create("/config/new", b"x")
        await self.client.delete("/config/new")

    async def create_ephemeral(self, _):
        await (await self.client.create_ephemeral("/config/new", b"x")).release()

    async def lock(self, _):
        async with self.client.lock("/locks/job"):
            pass

    async def acquire_permit(self, _):
        async with self.client.semaphore("/semaphores/job", 2):
            pass

    async def campaign(self, _):
        election = self.client.election("/elections/job")
        async with election.campaign("me"):
            assert (await election.leader()).text == "me"

    async def share_keys(self, size):
        started, all_started = set(), asyncio.Event()

        async def work(key, _):
            started.add(key)
            if len(started) == size:
                all_started.set()
            await asyncio.Event().wait()

        async with self.client.group("/groups/job").share([f"key-{i}" for i in range(size)], work):
            await all_started.wait()
        return len(started)


class EtcdFeatures:
    def __init__(self, client):
        self.client = client

    async def put_with_lease(self, key, value):
        lease = await self.client.lease(10)
        await self.client.put(key, value, lease)
        await lease.revoke()

    async def register(self, _):
        await self.put_with_lease(b"/services/web/new", json.dumps(INSTANCE).encode())

    async def load_and_watch(self, prefix):
        snapshot = await self.client.get_prefix(prefix)
        watch = await self.client.watch_prefix(prefix, start_revision=snapshot.header.revision + 1)
        await watch.cancel()
        return snapshot.kvs

    async def list_instances(self, _):
        return len([json.loads(kv.value) for kv in await self.load_and_watch(b"/services/web/")])

    async def write_value(self, size):
        await self.client.put(b"/value", create_value(size))

    async def read_value(self, _):
        return len((await self.client.get(b"/value")).value)

    async def list_values(self, _):
        return len([(kv.key, kv.value) for kv in (await self.client.get_prefix(b"/config/")).kvs])

    async def watch_values(self, _):
        return len([(kv.key, kv.value) for kv in await self.load_and_watch(b"/config/")])

    async def create_value(self, _):
        await self.client.put(b"/config/new", b"x")
        await self.client.delete(b"/config/new")

    async def create_ephemeral(self, _):
        await self.put_with_lease(b"/config/new", b"x")

    async def lock(self, _):
        async with self.client.lock(b"/locks/job"):
            pass
