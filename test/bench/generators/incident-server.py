"""The faulty server of `incident` in Python. Each line of input names its new handler."""

import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import rollcall

RESPONSE_SECONDS = 0.01
handler = "healthy"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        is_failing = handler == "errors" and self.path != "/health"
        if not is_failing:
            time.sleep(RESPONSE_SECONDS)
        body = b"" if is_failing else b"ok"
        self.send_response(500 if is_failing else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: object) -> None:
        pass


server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[3])), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
with rollcall.connect(sys.argv[1]) as client:
    client.register(sys.argv[2], port=server.server_port, address="127.0.0.1")
    for line in sys.stdin:
        handler = line.strip()
