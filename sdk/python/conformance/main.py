"""The Python program of the conformance suite in test/compat/sdks.

It reads one JSON request from each line of its input, runs it on a thread of its own through the
SDK's public API, and writes results and events as JSON lines.
"""

import contextlib
import http.server
import json
import logging
import re
import ssl
import sys
import threading
import time

import httpx

import rollcall

output_lock = threading.Lock()


def emit(**message):
    with output_lock:
        print(json.dumps(message), flush=True)


def read_wall_ms():
    return time.time() * 1000


def start_thread(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def to_snake_case(name):
    return re.sub("[A-Z]", lambda match: f"_{match[0].lower()}", name)


def encode_instance(instance):
    names = ("id", "address", "port", "url", "state", "weight")
    return {name: getattr(instance, name) for name in names} | {"tags": dict(instance.tags)}


def encode_node(node):
    return node and {"path": node.path, "data": node.text, "version": node.version}


def encode_event(event):
    match event:
        case rollcall.InstanceSnapshot():
            return {"instances": [encode_instance(each) for each in event.instances]}
        case rollcall.InstanceChange():
            return {"instance": encode_instance(event.instance)}
        case rollcall.NodeSnapshot():
            return {"nodes": [encode_node(each) for each in event.nodes]}
        case rollcall.NodeChange():
            return {"node": encode_node(event.node)}
    return {}


def encode_error(error):
    cause = error if isinstance(error, rollcall.RollcallError) else error.__cause__
    if not isinstance(cause, rollcall.RollcallError):
        return {"code": "OTHER", "reason": "", "outcome": "unknown", "message": repr(error)}
    return {
        "code": cause.code,
        "reason": cause.reason,
        "outcome": cause.outcome,
        "message": str(cause),
    }


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("content-length", "2")
        self.end_headers()
        self.wfile.write(b"ok")

    def log_message(self, *_):
        pass


class Program:
    """Has one method for each operation. `id` is the request's, and becomes the handle."""

    def __init__(self, client):
        self.client = client
        self.objects = {}
        self.closers = {}
        self.probes = {}
        self.http_clients = {}
        self.closed = set()

    def run(self, request):
        arguments = {to_snake_case(name): value for name, value in request.items()}
        timeout_ms = arguments.pop("timeout_ms", None)
        arguments["timeout"] = None if timeout_ms is None else timeout_ms / 1000
        try:
            result = getattr(self, to_snake_case(arguments.pop("op")))(**arguments)
        except Exception as error:
            emit(id=request["id"], error=encode_error(error))
        else:
            emit(id=request["id"], result=result or {})

    def register(self, id, service, timeout, port=None, checks=(), probe=None, **options):
        server = None
        if port is None:
            server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
            start_thread(server.serve_forever, 0.02)
            options["listen_address"], port = server.server_address
        if "instance_id" in options:
            options["id"] = options.pop("instance_id")
        options["ready"] = not options.pop("starting", False)
        options["checks"] = {check["id"]: check["status"] for check in checks}
        if probe is not None:
            self.probes[id] = probe
            options["checks"]["probe"] = lambda: self.probes[id]
        registration = self.client.register(
            service, port=port, timeout=timeout, check_interval=0.1, **options
        )

        def report_end():
            try:
                registration.wait()
            except rollcall.RollcallError as error:
                emit(handle=id, event="ended", code=error.code)

        def close():
            registration.close()
            if server:
                server.shutdown()
                server.server_close()

        start_thread(report_end)
        self.objects[id], self.closers[id] = registration, close
        return encode_instance(registration.instance)

    def set_probe(self, handle, passing, **_):
        self.probes[handle] = passing

    def set_ready(self, handle, timeout, **_):
        self.objects[handle].set_ready(timeout=timeout)

    def report_check(self, handle, check_id, status, timeout, output="", **_):
        self.objects[handle].report_check(check_id, status, output, timeout=timeout)

    def discover(self, id, service, timeout, tags=None):
        self.objects[id] = self.client.discover(service, tags=tags).ready(0, timeout=timeout)

    def instances(self, handle, **_):
        discovery = self.objects[handle]
        instances = [encode_instance(each) for each in discovery.instances()]
        return {"instances": instances, "stale": discovery.stale}

    def call(self, handle, timeout, count=1, method="GET", path="/", key=None, keys=None, **rest):
        discovery, port_name, ca = self.objects[handle], rest.get("port_name", ""), rest.get("ca")
        if (handle, port_name, ca) not in self.http_clients:
            verify = ssl.create_default_context(cafile=ca)
            # The suite's certificates lack the key identifiers that Python demands by default.
            verify.verify_flags &= ~ssl.VERIFY_X509_STRICT
            transport = discovery.transport(port_name=port_name, verify=verify)
            self.http_clients[handle, port_name, ca] = httpx.Client(transport=transport)
        responses = []
        for each_key in [key] * count if keys is None else keys:
            try:
                response = self.http_clients[handle, port_name, ca].request(
                    method,
                    f"http://{discovery.service}.rollcall{path}",
                    content="x" if method in ("POST", "PUT") else None,
                    extensions={"rollcall_key": each_key},
                    timeout=timeout or 30,
                )
                responses.append({"status": response.status_code, "body": response.text})
            except (httpx.HTTPError, rollcall.RollcallError) as error:
                logging.warning("a call has failed: %r", error)
                responses.append({"error": encode_error(error)["code"]})
        return {"responses": responses}

    def watch_instances(self, id, service, **_):
        self.forward(id, self.client.watch_instances(service))

    def watch(self, id, path, scope, **_):
        self.forward(id, self.client.watch(path, scope=scope))

    def forward(self, handle, watch):
        def read():
            for event in watch:
                emit(handle=handle, event=event.type, **encode_event(event))

        def close():
            watch.close()
            reader.join()

        reader = start_thread(read)
        self.closers[handle] = close

    def get(self, path, timeout, **_):
        return {"node": encode_node(self.client.get(path, timeout=timeout))}

    def put(self, id, path, data, **options):
        return {"version": self.client.put(path, data, **options).version}

    def create(self, id, path, data, **options):
        return {"path": self.client.create(path, data, **options).path}

    def delete(self, id, path, **options):
        self.client.delete(path, **options)

    def list(self, path, timeout, **_):
        return {"nodes": [encode_node(each) for each in self.client.list(path, timeout=timeout)]}

    def value(self, id, path, timeout):
        self.objects[id] = self.client.value(path)
        self.objects[id].get(timeout=timeout)

    def read_value(self, handle, **_):
        node = self.objects[handle].get()
        return {"data": node and node.text, "stale": self.objects[handle].stale}

    def ephemeral(self, id, path, data, **options):
        return {"path": self.keep(id, self.client.create_ephemeral(path, data, **options)).path}

    def hold(self, id, kind, path, timeout, limit=1, value=""):
        if kind == "election":
            lock = self.client.election(path).campaign(value, timeout=timeout)
        elif kind == "semaphore":
            lock = self.client.semaphore(path, limit, timeout=timeout)
        else:
            lock = self.client.lock(path, timeout=timeout)
        return {"fencingToken": self.keep(id, lock.acquire()).fencing_token, "at": read_wall_ms()}

    def keep(self, handle, held):
        def release_when_lost():
            with held:
                held.lost.wait()
                if handle not in self.closed:
                    emit(handle=handle, event="lost", at=read_wall_ms())

        self.closers[handle] = held.release
        start_thread(release_when_lost)
        return held

    def leader(self, path, timeout, **_):
        node = self.client.election(path).leader(timeout=timeout)
        return {"value": node and node.text}

    def share(self, id, path, keys, **_):
        def work(key, held):
            fields = {"handle": id, "key": key, "fencingToken": held.fencing_token}
            emit(event="start", at=read_wall_ms(), **fields)
            held.lost.wait()
            time.sleep(0.02)
            emit(event="stop", at=read_wall_ms(), **fields)

        self.objects[id] = self.client.group(path).share(keys, work)

    def set_keys(self, handle, keys, **_):
        self.objects[handle].set_keys(keys)

    def close(self, handle, **_):
        self.closed.add(handle)
        (self.closers.get(handle) or self.objects[handle].close)()


def main():
    logging.basicConfig(level=logging.WARNING)
    with contextlib.ExitStack() as stack:
        program = Program(stack.enter_context(rollcall.connect()))
        emit(event="started")
        for line in sys.stdin:
            start_thread(program.run, json.loads(line))
        program.closed.update(program.closers)
        for http_client in program.http_clients.values():
            stack.enter_context(contextlib.closing(http_client))


main()
