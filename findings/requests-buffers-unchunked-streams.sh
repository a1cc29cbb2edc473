#!/usr/bin/env bash
# Python's requests 2.34.2 with `stream=True` delivers a chunked response as it arrives. A response that ends with its connection is
# equally valid HTTP, but there it waits until its read buffer is full: 512 bytes for `iter_lines`, and 128 for sseclient-py 2.1.2.
# So a server-sent event is held back until enough later events or keep-alive comments have followed it.
#
# seen: on 2026-12-26 with requests 2.34.2, urllib3 2.8.1, sseclient-py 2.1.2 and Python 3.11.7, of one short event, after which the
# server is silent for 2 s and then ends the response:
#   iter_lines, chunked: at once
#   iter_lines, not chunked: when the response ended
#   sseclient-py, chunked: at once
#   sseclient-py, not chunked: when the response ended
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
python3 -m venv python
python/bin/pip install -q --disable-pip-version-check requests==2.34.2 urllib3==2.8.1 sseclient-py==2.1.2

cat >finding.py <<'PY'
import socket
import threading

import requests
import sseclient

HEAD = b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\nconnection: close\r\n"
EVENT = b"data: hello\n\n"


def serve(listener, chunked, delivered, ended):
    with listener.accept()[0] as connection:
        connection.recv(65536)
        if chunked:
            connection.sendall(HEAD + b"transfer-encoding: chunked\r\n\r\n%x\r\n%s\r\n" % (len(EVENT), EVENT))
        else:
            connection.sendall(HEAD + b"\r\n" + EVENT)
        delivered.wait(2)
        ended.set()


readers = {
    "iter_lines": lambda response: response.iter_lines(),
    "sseclient-py": lambda response: sseclient.SSEClient(response).events(),
}
for name, read in readers.items():
    for chunked in (True, False):
        with socket.create_server(("127.0.0.1", 0)) as listener, requests.Session() as session:
            delivered, ended = threading.Event(), threading.Event()
            threading.Thread(target=serve, args=(listener, chunked, delivered, ended)).start()
            session.trust_env = False
            next(read(session.get(f"http://127.0.0.1:{listener.getsockname()[1]}", stream=True)))
            when = "when the response ended" if ended.is_set() else "at once"
            delivered.set()
            print(f"{name}, {'chunked' if chunked else 'not chunked'}: {when}")
PY

seen=$(python/bin/python finding.py)
expected='iter_lines, chunked: at once
iter_lines, not chunked: when the response ended
sseclient-py, chunked: at once
sseclient-py, not chunked: when the response ended'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
