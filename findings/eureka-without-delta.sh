#!/usr/bin/env bash
# A Eureka server can be configured not to serve deltas (`disableDelta`). It then responds to a
# delta request with 403, which means that the client must fetch the full registry. Python's
# py-eureka-client 0.13.3 treats that response as a server outage and logs it as one. It requests a
# delta again the next time, and keeps using the registry that it fetched at startup.
#
# seen: on 2026-12-24 with py-eureka-client 0.13.3 and Python 3.11.7, for an instance that moves
# from port 8001 to 8002:
#   with deltas: 8001, then 8002; whole lists asked for: 1
#   without deltas: 8001, then 8001; whole lists asked for: 1
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
python3 -m venv python
python/bin/pip install -q --disable-pip-version-check \
  py-eureka-client==0.13.3 httpx==0.28.1 ifaddr==0.2.0 dnspython==2.7.0

cat >finding.py <<'PY'
import asyncio
import logging
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from py_eureka_client.eureka_client import EurekaClient

has_deltas = sys.argv[1] == "with"
port = 8001
whole_lists = 0


def instance(port, action):
    return (
        f"<instance><instanceId>web-{port}</instanceId><app>WEB</app><vipAddress>web</vipAddress>"
        f"<hostName>127.0.0.1</hostName><ipAddr>127.0.0.1</ipAddr><status>UP</status>"
        f'<port enabled="true">{port}</port><securePort enabled="false">443</securePort>'
        f'<dataCenterInfo class="com.netflix.appinfo.MyDataCenterInfo"><name>MyOwn</name></dataCenterInfo>'
        f"<actionType>{action}</actionType></instance>"
    )


def applications(version, instances):
    return (
        f"<applications><versions__delta>{version}</versions__delta><apps__hashcode>UP_1_</apps__hashcode>"
        f"<application><name>WEB</name>{instances}</application></applications>"
    )


class Eureka(BaseHTTPRequestHandler):
    def do_GET(self):
        global whole_lists
        if not self.path.rstrip("/").endswith("/delta"):
            whole_lists += 1
            self.answer(200, applications(1, instance(port, "ADDED")))
        elif not has_deltas:
            self.answer(403, "")
        elif port == 8001:
            self.answer(200, applications(2, instance(8001, "ADDED")))
        else:
            self.answer(200, applications(3, instance(8001, "DELETED") + instance(8002, "ADDED")))

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "application/xml")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


async def main():
    global port
    server = ThreadingHTTPServer(("127.0.0.1", 0), Eureka)
    Thread(target=server.serve_forever, daemon=True).start()
    client = EurekaClient(
        eureka_server=f"http://127.0.0.1:{server.server_port}/eureka",
        should_register=False,
        renewal_interval_in_secs=1,
    )
    await client.start()

    def known():
        return ", ".join(str(i.port.port) for i in client.applications.get_application("WEB").up_instances)

    before = known()
    port = 8002
    await asyncio.sleep(5)
    print(f"{sys.argv[1]} deltas: {before}, then {known()}; whole lists asked for: {whole_lists}")


logging.disable()
asyncio.run(main())
PY

seen=$(for has in with without; do python/bin/python finding.py "$has"; done)
expected='with deltas: 8001, then 8002; whole lists asked for: 1
without deltas: 8001, then 8001; whole lists asked for: 1'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
