"""The Python program of the SDK benchmark. ../programs.mjs describes its steps."""

import asyncio
import json
import sys
import time
from collections import Counter
from dataclasses import dataclass

import aetcd
import httpx
import rollcall

from features import EtcdFeatures, RollcallFeatures


def read_clock_ms():
    return time.clock_gettime_ns(time.CLOCK_MONOTONIC) / 1e6


class Rollcall:
    def __init__(self, endpoint):
        self.client = rollcall.aio.connect(endpoint)
        self.features = RollcallFeatures(self.client)

    async def watch(self, service, on_change):
        events = self.client.watch_instances(service)
        instances = {it.id: it for it in (await anext(events)).instances}

        async def apply_events():
            async for event in events:
                if event.type in ("stale", "live"):
                    continue
                if event.type == "leave":
                    del instances[event.instance.id]
                else:
                    instances[event.instance.id] = event.instance
                on_change(event.type, event.instance.id)

        self.task = asyncio.create_task(apply_events())

    async def discover(self, service):
        self.view = await self.client.discover(service).ready()

    async def list_instances(self):
        return await self.view.instances()

    async def register(self, service, it):
        registration = await self.client.register(
            service, id=it.id, address=it.address, port=it.port, tags=it.tags, handle_signals=False
        )
        return registration.close


@dataclass(frozen=True, slots=True)
class Instance:
    id: str
    address: str
    port: int
    url: str
    state: str
    weight: int
    tags: dict[str, str]


class Etcd:
    """Keeps each instance as JSON under /services/SERVICE/ID."""

    def __init__(self, endpoint):
        host, port = endpoint.split(":")
        self.client = aetcd.Client(host, int(port))
        self.features = EtcdFeatures(self.client)

    async def watch(self, service, on_change):
        prefix = f"/services/{service}/".encode()
        snapshot = await self.client.get_prefix(prefix)
        self.instances = {kv.key: Instance(**json.loads(kv.value)) for kv in snapshot.kvs}
        events = await self.client.watch_prefix(prefix, start_revision=snapshot.header.revision + 1)

        async def apply_events():
            async for event in events:
                if event.kind == aetcd.EventKind.DELETE:
                    on_change("leave", self.instances.pop(event.kv.key).id)
                else:
                    instance = self.instances[event.kv.key] = Instance(**json.loads(event.kv.value))
                    on_change("join", instance.id)

        self.task = asyncio.create_task(apply_events())

    async def discover(self, service):
        await self.watch(service, lambda *_: None)

    async def list_instances(self):
        return self.instances.values()

    async def register(self, service, it):
        lease = await self.client.lease(10)
        value = json.dumps({name: getattr(it, name) for name in Instance.__slots__})
        await self.client.put(f"/services/{service}/{it.id}".encode(), value.encode(), lease)
        return lease.revoke


class Steps:
    def __init__(self, system_name, endpoint):
        self.system = {"rollcall": Rollcall, "etcd": Etcd}[system_name](endpoint)
        self.endpoint = endpoint
        self.arrivals = asyncio.Queue()
        self.closers = []

    async def watch(self, service):
        def record(kind, instance_id):
            self.arrivals.put_nowait({"atMs": read_clock_ms(), "type": kind, "id": instance_id})

        await self.system.watch(service, record)

    async def take_arrivals(self, count):
        return [await self.arrivals.get() for _ in range(count)]

    async def discover(self, service):
        await self.system.discover(service)

    async def list_instances(self):
        instances = await self.system.list_instances()
        return [f"{it.id} {it.url} {it.tags['version']}" for it in instances]

    async def read_cpu(self):
        return time.process_time() * 1000

    async def register(self, service, instance):
        start_ms = read_clock_ms()
        self.closers.append(await self.system.register(service, Instance(**instance)))
        return start_ms

    async def deregister_all(self):
        closers, self.closers = self.closers, []
        await asyncio.gather(*(close() for close in closers))

    async def run_feature(self, name, size):
        start_ms = read_clock_ms()
        count = await getattr(self.system.features, name)(size)
        return {"elapsedMs": read_clock_ms() - start_ms, "count": count or 0}

    async def prepare_calls(self, service, url):
        self.blocking_client = rollcall.connect(self.endpoint)
        blocking = self.blocking_client.discover(service).ready().transport()
        asynchronous = (await self.system.client.discover(service).ready()).transport()
        self.urls = {"plain": url, "balanced": f"http://{service}.rollcall/"}
        self.http_clients = {
            ("blocking", "plain"): httpx.Client(trust_env=False),
            ("blocking", "balanced"): httpx.Client(trust_env=False, transport=blocking),
            ("asyncio", "plain"): httpx.AsyncClient(trust_env=False),
            ("asyncio", "balanced"): httpx.AsyncClient(trust_env=False, transport=asynchronous),
        }

    async def call(self, variant, side, count):
        http, url, responses = self.http_clients[variant, side], self.urls[side], Counter()
        start_ms, start_cpu = read_clock_ms(), time.process_time()
        for _ in range(count):
            response = await http.get(url) if variant == "asyncio" else http.get(url)
            responses[f"{response.status_code} {response.content.decode()}"] += 1
        cpu_ms = (time.process_time() - start_cpu) * 1000
        return {"cpuMs": cpu_ms, "elapsedMs": read_clock_ms() - start_ms, "responses": responses}


async def main():
    steps, requests = Steps(*sys.argv[1:]), asyncio.StreamReader()
    protocol = asyncio.StreamReaderProtocol(requests)
    await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)
    async for line in requests:
        request = json.loads(line)
        print(json.dumps(await getattr(steps, request.pop("step"))(**request)), flush=True)


asyncio.run(main())
