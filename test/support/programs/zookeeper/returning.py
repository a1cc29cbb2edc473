"""Polls one node and prints each new value and session expiry, to show how kazoo reacts when the cluster is replaced."""
import sys
import time

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import KazooException

client = KazooClient(hosts=sys.argv[1], timeout=4.0)
client.add_listener(lambda state: state == KazooState.LOST and print("expired", flush=True))
client.start(timeout=30)
client.create("/held", ephemeral=True)
previous = client.get("/here", watch=lambda event: None)[0]
print(previous.decode(), flush=True)
while True:
    time.sleep(0.1)
    try:
        value = client.get("/here")[0]
    except KazooException:
        continue
    if value != previous:
        print(value.decode(), flush=True)
    previous = value
