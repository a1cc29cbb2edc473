#!/usr/bin/env bash
# HAProxy can read its servers and their weights from SRV records. Its maximum weight is 256 and
# that of DNS is 65535, so it divides each weight by 256 and rounds up. Weights of 10 and 90, which
# should split the requests 10 % to 90 %, both become 1, and each server receives half. Requires
# HAProxy.
#
# seen: on 2026-12-24 with HAProxy 2.6.12 of Debian 12, for 100 requests to two servers:
#   weights 10 and 90: 50 and 50 requests
#   weights 2560 and 23040: 10 and 90 requests
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"

cat >finding.py <<'PY'
import socket
import struct
import subprocess
import sys
import time
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

ADDRESSES = ["127.0.0.1", "127.0.0.2"]
weights = [int(weight) for weight in sys.argv[1:]]


class Web(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.server.server_address[0].encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def name(text):
    return b"".join(bytes([len(label)]) + label.encode() for label in text.split(".")) + b"\0"


def record(owner, kind, data):
    return name(owner) + struct.pack("!HHIH", kind, 1, 1, len(data)) + data


def answer(question, ports):
    """Responds to an SRV query with both servers, and their addresses as additional records."""
    end = question.index(b"\0", 12) + 5
    hosts = [f"web{i}.test" for i in range(len(ADDRESSES))]
    found = [
        record("_web._tcp.test", 33, struct.pack("!HHH", 1, weight, port) + name(host))
        for host, weight, port in zip(hosts, weights, ports)
    ]
    beside = [record(host, 1, socket.inet_aton(address)) for host, address in zip(hosts, ADDRESSES)]
    head = question[:2] + struct.pack("!HHHHH", 0x8580, 1, len(found), 0, len(beside))
    return head + question[12:end] + b"".join(found + beside)


def serve_dns(dns, ports):
    while True:
        question, sender = dns.recvfrom(4096)
        dns.sendto(answer(question, ports), sender)


def ask(port):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=5) as response:
        return response.read().decode()


def wait_for_both(port):
    seen = set()
    until = time.monotonic() + 10
    while len(seen) < len(ADDRESSES):
        if time.monotonic() > until:
            sys.exit("HAProxy has not found both servers within 10 s")
        try:
            seen.add(ask(port))
        except (urllib.error.URLError, ConnectionError):
            time.sleep(0.1)


webs = [ThreadingHTTPServer((address, 0), Web) for address in ADDRESSES]
for web in webs:
    Thread(target=web.serve_forever, daemon=True).start()
dns = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
dns.bind(("127.0.0.1", 0))
Thread(target=serve_dns, args=(dns, [web.server_port for web in webs]), daemon=True).start()
with socket.socket() as free:
    free.bind(("127.0.0.1", 0))
    port = free.getsockname()[1]

with open("haproxy.cfg", "w") as file:
    file.write(f"""
defaults
  mode http
  timeout connect 5s
  timeout client 5s
  timeout server 5s
resolvers dns
  nameserver own 127.0.0.1:{dns.getsockname()[1]}
listen web
  bind 127.0.0.1:{port}
  balance roundrobin
  server-template web 2 _web._tcp.test resolvers dns resolve-prefer ipv4 init-addr none
""")
haproxy = subprocess.Popen(["haproxy", "-db", "-f", "haproxy.cfg"], stderr=subprocess.DEVNULL)
try:
    wait_for_both(port)
    asked = [ask(port) for _ in range(100)]
finally:
    haproxy.terminate()
    haproxy.wait()
counts = [asked.count(address) for address in ADDRESSES]
print(f"weights {weights[0]} and {weights[1]}: {counts[0]} and {counts[1]} requests")
PY

seen=$(python3 finding.py 10 90; python3 finding.py 2560 23040)
expected='weights 10 and 90: 50 and 50 requests
weights 2560 and 23040: 10 and 90 requests'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
