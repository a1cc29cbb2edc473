"""Prints which PostgreSQL servers are primaries whenever that changes. Arguments: NAME=ADDRESS..."""
import json
import sys
import time

import psycopg2

ADDRESSES = dict(argument.split("=") for argument in sys.argv[1:])
connections = {}


def read_role(name):
    try:
        if name not in connections:
            connections[name] = psycopg2.connect(host=ADDRESSES[name], user="postgres")
            connections[name].autocommit = True
        with connections[name].cursor() as cursor:
            cursor.execute("select pg_is_in_recovery()")
            return "replica" if cursor.fetchone()[0] else "primary"
    except psycopg2.Error:
        connections.pop(name, None)
        return "down"


last = None
while True:
    # Two equal rounds show that the servers had these roles at the same time.
    first, second = [{name: read_role(name) for name in ADDRESSES} for _ in range(2)]
    if first == second != last:
        last = first
        print(json.dumps(last), flush=True)
    time.sleep(0.05)
