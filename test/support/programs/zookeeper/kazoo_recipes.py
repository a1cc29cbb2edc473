"""Contends for kazoo's recipes. Usage: kazoo_recipes.py MEMBERS

The line "NAME RECIPE PATH" starts a contender with the value NAME, which prints "NAME holds".
"""
import sys
from threading import Thread

from kazoo.client import KazooClient

client = KazooClient(sys.argv[1], timeout=30)
client.start(60)
RECIPES = {
    "read": client.ReadLock,
    "write": client.WriteLock,
    "semaphore": lambda path, name: client.Semaphore(path, name, max_leases=2),
}


def hold(name, recipe, path):
    RECIPES[recipe](path, name).acquire()
    sys.stdout.write(name + " holds\n")
    sys.stdout.flush()


for line in sys.stdin:
    Thread(target=hold, args=line.split(), daemon=True).start()
