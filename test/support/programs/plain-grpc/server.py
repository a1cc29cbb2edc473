"""An HTTP server that stays registered while it runs, and drains on SIGTERM.

Usage: python3 server.py SERVICE PORT MEMBER...
"""
import http.server
import itertools
import random
import signal
import sys
import threading
import time
import grpc
from connection import FINAL, HEARTBEAT_MS, auth, connect, receive
from rollcall.v1 import catalog_pb2 as pb, catalog_pb2_grpc as rpc

service, port, members = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
# Reusing the ID, address and port on every attempt preserves the registration.
request = pb.RegisterStreamRequest(service=service, id=f"py-{port}", address="127.0.0.1", port=port)
request.heartbeat_interval_ms = HEARTBEAT_MS
stopping = threading.Event()


def register():
    """Keeps the instance registered across member failures until `shut_down` is called."""
    global catalog, call
    registered = None  # stays open until another member has responded, because closing deregisters
    for attempt in itertools.count():
        channel = connect(members[attempt % len(members)])
        catalog = rpc.CatalogStub(channel)
        call = catalog.RegisterStream(request, metadata=auth)
        try:
            for response in receive(call):
                if registered not in (None, channel):
                    registered.close()
                registered = channel
                print(pb.InstanceState.Name(response.state), response.instance.url, flush=True)
        except grpc.RpcError as error:
            if stopping.is_set() or error.code() in FINAL:
                return print("deregistered:", error.details(), flush=True)
        except TimeoutError as error:
            print(error, file=sys.stderr)
        if channel is not registered:
            channel.close()
        time.sleep(random.uniform(0, 0.2))


def shut_down():
    """Drains the instance, waits for callers to switch, then deregisters and stops the server."""
    request.state = pb.INSTANCE_STATE_DRAINING
    drain = pb.SetStateRequest(service=service, id=request.id, state=pb.INSTANCE_STATE_DRAINING)
    try:
        catalog.SetState(drain, metadata=auth, timeout=1)
        time.sleep(0.5)
    except grpc.RpcError as error:
        print("failed to drain:", error.details(), flush=True)
    stopping.set()
    call.cancel()
    server.shutdown()


class Hello(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"hello\n")

    def log_message(self, *_):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Hello)
signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=shut_down).start())
threading.Thread(target=register, daemon=True).start()
server.daemon_threads = False  # let active requests finish
server.serve_forever()
server.server_close()
