"""Test program that registers an instance with kazoo. Usage: registering.py MEMBERS PATH"""
import sys
import time

from kazoo.client import KazooClient

client = KazooClient(hosts=sys.argv[1], timeout=10.0)
client.start(timeout=30)
path = sys.argv[2]
gone = []
client.create(path, b'{"address":"127.0.0.1","port":8801}', ephemeral=True, makepath=True)
client.exists(path, watch=lambda event: gone.append(event))
client.get(path)
print("registered", flush=True)
while not gone:
    time.sleep(0.05)
print(gone[0].type, flush=True)
client.stop()
