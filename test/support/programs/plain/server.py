"""An HTTP server that knows nothing of Rollcall. Usage: server.py PORT [STATUS]"""
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

STATUS = int(sys.argv[2]) if len(sys.argv) > 2 else 200


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = f"python:{sys.argv[1]}".encode()
        self.send_response(200 if self.path == "/health" else STATUS)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        pass


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("", int(sys.argv[1])), Handler).serve_forever()
