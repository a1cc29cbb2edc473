#!/usr/bin/env bash
# flask-eureka-client registers an enabled secure port for a server that speaks only HTTP, even with
# `https_enabled=False`. A caller that prefers the secure port then connects to the wrong one.
#
# seen: on 2027-01-04 with flask-eureka-client 1.0.2, for a server on port 8080:
#   port 8080, enabled: true
#   securePort 443, enabled: true
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
python3 -m venv python
python/bin/pip install -q --disable-pip-version-check \
  flask-eureka-client==1.0.2 Flask==3.1.3 dnspython==2.7.0 requests==2.34.2 urllib3==2.8.1

cat >finding.py <<'PY'
import json
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

from flask_eureka.eurekaclient import EurekaClient


class Eureka(BaseHTTPRequestHandler):
    def do_POST(self):
        instance = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["instance"]
        for name in ("port", "securePort"):
            print(f"{name} {instance[name]['$']}, enabled: {instance[name]['@enabled']}")
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


server = HTTPServer(("127.0.0.1", 0), Eureka)
Thread(target=server.serve_forever, daemon=True).start()
url = f"http://127.0.0.1:{server.server_port}"
EurekaClient("web", eureka_url=url, host_name="127.0.0.1", port=8080, https_enabled=False).register()
PY

seen=$(python/bin/python finding.py)
expected='port 8080, enabled: true
securePort 443, enabled: true'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
