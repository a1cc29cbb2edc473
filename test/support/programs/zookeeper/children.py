"""Prints the children of a node at each change, with kazoo. usage: children.py MEMBERS PATH"""
import sys
import threading

from kazoo.client import KazooClient

client = KazooClient(hosts=sys.argv[1], timeout=10.0)
client.start(timeout=30)
client.ChildrenWatch(sys.argv[2], lambda names: print("children", *sorted(names), flush=True))
threading.Event().wait()
