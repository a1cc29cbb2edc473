"""Contends for kazoo's locks. Usage: kazoo_lock.py MEMBERS

The line "NAME PATH" starts a contender, which prints "NAME holds". The line "NAME" releases it.
"""
import sys
from threading import Event, Thread

from kazoo.client import KazooClient

client = KazooClient(sys.argv[1], timeout=30)
client.start(60)
releases = {}


def hold(name, path):
    with client.Lock(path):
        print(name + " holds", flush=True)
        releases[name].wait()


for line in sys.stdin:
    name, *path = line.split()
    release = releases.setdefault(name, Event())
    if path:
        Thread(target=hold, args=(name, *path), daemon=True).start()
    else:
        release.set()
