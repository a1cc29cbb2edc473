"""Test client for py-consul, with the same subcommands as go/main.go."""
import os
import signal
import sys
import time

import consul


def follow(client, service):
    index, before = None, None
    while True:
        try:
            index, found = client.health.service(service, index=index, wait="60s", passing=True)
        except Exception as error:
            print(error, file=sys.stderr, flush=True)
            time.sleep(1)
            continue
        ports = ",".join(sorted(str(entry["Service"]["Port"]) for entry in found))
        if ports != before:
            print(f"ports {ports}", flush=True)
        before = ports


def serve(client, service, name, port):
    agent = client.agent
    check = consul.Check.ttl("3s")
    agent.service.register(service, service_id=name, address="127.0.0.1", port=int(port), tags=["by=python"], check=check)
    # A new TTL check starts as critical, so pass it right away.
    agent.check.ttl_pass(f"service:{name}")
    print("registered", flush=True)
    signals = []
    signal.signal(signal.SIGTERM, lambda *_: signals.append(True))
    while not signals:
        time.sleep(1)
        try:
            agent.check.ttl_pass(f"service:{name}")
        except Exception as error:
            print(error, file=sys.stderr, flush=True)
    agent.service.deregister(name)


subcommand, address, *rest = sys.argv[1:]
host, port = address.split(":")
ca, token = os.environ.get("ROLLCALL_CA"), os.environ.get("ROLLCALL_TOKEN")
security = {"scheme": "https", "verify": ca, "token": token} if ca else {}
{"follow": follow, "serve": serve}[subcommand](consul.Consul(host=host, port=int(port), **security), *rest)
