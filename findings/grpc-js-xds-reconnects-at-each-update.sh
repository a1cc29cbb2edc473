#!/usr/bin/env bash
# When an xDS update adds an endpoint, grpcio keeps its connections to the others. @grpc/grpc-js-xds
# opens new ones: its resolver puts a new config selector into the channel options at each update,
# and subchannels are shared only if their options are identical. Needs Python and Node.js.
#
# seen: on 2026-12-29 with @grpc/grpc-js-xds 1.14.1 and grpcio 1.86.1, after 5 updates:
#   Python, connections to the unchanged endpoint: 1
#   Node.js, connections to the unchanged endpoint: 6
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip install --quiet grpcio==1.86.1 xds-protos==1.85.0 >&2
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund @grpc/grpc-js@1.14.7 @grpc/grpc-js-xds@1.14.1

cat >client.mjs <<'JS'
// Makes one call for each line of input.
import { createInterface } from 'node:readline';
import { Client, credentials, status } from '@grpc/grpc-js';
import { register } from '@grpc/grpc-js-xds';

register();
const client = new Client('xds:///web', credentials.createInsecure());
for await (const _ of createInterface(process.stdin))
  client.makeUnaryRequest('/grpc.health.v1.Health/Check', Buffer.from, String, '', (error) =>
    console.log(status[error?.code ?? 0]),
  );
JS

cat >client.py <<'PY'
"""Makes one call for each line of input."""
import sys
import grpc

check = grpc.insecure_channel("xds:///web").unary_unary("/grpc.health.v1.Health/Check")
for _ in sys.stdin:
    try:
        check(b"")
        print("OK", flush=True)
    except grpc.RpcError as error:
        print(error.code().name, flush=True)
PY

cat >scripted.py <<'PY'
"""A scripted ADS server for the service `web`, its backends, and a handle for a client process."""
import json
import os
import queue
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
from envoy.config.cluster.v3 import cluster_pb2
from envoy.config.endpoint.v3 import endpoint_pb2
from envoy.config.listener.v3 import listener_pb2
from envoy.extensions.filters.http.router.v3 import router_pb2
from envoy.extensions.filters.network.http_connection_manager.v3 import http_connection_manager_pb2
from envoy.service.discovery.v3 import ads_pb2_grpc, discovery_pb2
from google.protobuf.json_format import ParseDict

ENVOY = "type.googleapis.com/envoy"
LISTENER = f"{ENVOY}.config.listener.v3.Listener"
CLUSTER = f"{ENVOY}.config.cluster.v3.Cluster"
ENDPOINTS = f"{ENVOY}.config.endpoint.v3.ClusterLoadAssignment"


class Backend:
    def __init__(self):
        self.peers = set()
        handlers = {"Check": grpc.unary_unary_rpc_method_handler(self.check)}
        self.server = grpc.server(
            ThreadPoolExecutor(), [grpc.method_handlers_generic_handler("grpc.health.v1.Health", handlers)]
        )
        self.port = self.server.add_insecure_port("127.0.0.1:0")
        self.server.start()

    def check(self, _, context):
        self.peers.add(context.peer())
        return b""


def listener(virtual_host={}, route={}):
    routes = [{"match": {"prefix": ""}, "route": {"cluster": "web", **route}}]
    manager = {
        "@type": f"{ENVOY}.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "stat_prefix": "web",
        "route_config": {"virtual_hosts": [{"name": "all", "domains": ["*"], "routes": routes, **virtual_host}]},
        "http_filters": [
            {"name": "router", "typed_config": {"@type": f"{ENVOY}.extensions.filters.http.router.v3.Router"}}
        ],
    }
    return {"@type": LISTENER, "name": "web", "api_listener": {"api_listener": manager}}


def cluster(**fields):
    eds = {"eds_config": {"ads": {}, "resource_api_version": "V3"}}
    return {"@type": CLUSTER, "name": "web", "type": "EDS", "eds_cluster_config": eds, **fields}


def endpoints(*backends):
    addresses = [{"socket_address": {"address": "127.0.0.1", "port_value": b.port}} for b in backends]
    lb_endpoints = [{"endpoint": {"address": address}} for address in addresses]
    locality = {"locality": {"zone": "a"}, "load_balancing_weight": 1, "lb_endpoints": lb_endpoints}
    return {"@type": ENDPOINTS, "cluster_name": "web", "endpoints": [locality]}


class Session(ads_pb2_grpc.AggregatedDiscoveryServiceServicer):
    """Serves the resources to one client. Fails if the client rejects any of them."""

    def __init__(self, command, resources, add_services=lambda server: None):
        self.resources = {resource["@type"]: resource for resource in resources}
        self.responses, self.rejections = queue.Queue(), []
        self.server = grpc.server(ThreadPoolExecutor(8))
        ads_pb2_grpc.add_AggregatedDiscoveryServiceServicer_to_server(self, self.server)
        add_services(self.server)
        port = self.server.add_insecure_port("127.0.0.1:0")
        self.server.start()
        server = {"server_uri": f"127.0.0.1:{port}", "channel_creds": [{"type": "insecure"}]}
        bootstrap = json.dumps({"xds_servers": [server], "node": {"id": "client", "locality": {}}})
        env = {**os.environ, "GRPC_XDS_BOOTSTRAP_CONFIG": bootstrap}
        self.client = subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def StreamAggregatedResources(self, requests, _):
        threading.Thread(target=self.read, args=(requests,), daemon=True).start()
        for version, resource in enumerate(iter(self.responses.get, None), 1):
            response = {"type_url": resource["@type"], "resources": [resource]}
            yield ParseDict(response, discovery_pb2.DiscoveryResponse(version_info=str(version), nonce=str(version)))

    def read(self, requests):
        try:
            for request in requests:
                if request.HasField("error_detail"):
                    self.rejections.append(request.error_detail.message)
                elif not request.response_nonce:
                    self.responses.put(self.resources[request.type_url])
        except grpc.RpcError:
            pass

    def call(self):
        print(file=self.client.stdin, flush=True)
        return self.client.stdout.readline().strip()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.client.kill()
        self.client.wait()
        self.responses.put(None)
        self.server.stop(0)
        assert not self.rejections, self.rejections
PY

cat >finding.py <<'PY'
import sys
from scripted import Backend, Session, cluster, endpoints, listener

CLIENTS = {"Python": [sys.executable, "client.py"], "Node.js": ["node", "client.mjs"]}

for language, command in CLIENTS.items():
    backends = [Backend()]
    with Session(command, [listener(), cluster(), endpoints(*backends)]) as session:
        session.call()
        for _ in range(5):
            backends.append(Backend())
            session.responses.put(endpoints(*backends))
            while not backends[-1].peers:
                assert session.call() == "OK"
            for _ in range(100):
                session.call()
    print(f"{language}, connections to the unchanged endpoint: {len(backends[0].peers)}")
PY

seen=$(venv/bin/python finding.py)
expected='Python, connections to the unchanged endpoint: 1
Node.js, connections to the unchanged endpoint: 6'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
