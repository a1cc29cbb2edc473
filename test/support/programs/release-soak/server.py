"""An HTTP server that responds with its name. Usage: server.py PORT NAME STATUS

SIGUSR1 makes its health check fail.
"""
import signal
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PORT, NAME, STATUS = int(sys.argv[1]), sys.argv[2].encode(), int(sys.argv[3])
statuses = {"/health": 200}
signal.signal(signal.SIGUSR1, lambda *_: statuses.update({"/health": 503}))


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(statuses.get(self.path, STATUS))
        self.send_header("content-length", str(len(NAME)))
        self.end_headers()
        self.wfile.write(NAME)

    def log_message(self, *args):
        pass


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("", PORT), Handler).serve_forever()
