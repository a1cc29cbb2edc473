"""Test client that uses only grpcio, without an SDK, to register, read and subscribe.

usage: grpc_client.py GENERATED HOST:PORT register SERVICE PORT | read SERVICE | subscribe SERVICE | tree PATH
Prints one JSON object per line.
"""

import json
import sys

import grpc

sys.path.insert(0, sys.argv[1])
from rollcall.v1 import catalog_pb2, catalog_pb2_grpc, tree_pb2, tree_pb2_grpc  # noqa: E402


def print_json(**fields):
    print(json.dumps(fields), flush=True)


def register(channel, service, port):
    request = catalog_pb2.RegisterStreamRequest(
        service=service, port=int(port), tags={"language": "python"}, session_timeout_ms=60000
    )
    for response in catalog_pb2_grpc.CatalogStub(channel).RegisterStream(request):
        state = catalog_pb2.RegistrationStatus.Name(response.status)
        print_json(status=state, id=response.instance.id, url=response.instance.url)


def read(channel, service):
    request = catalog_pb2.InstancesRequest(service=service)
    response = catalog_pb2_grpc.CatalogStub(channel).Instances(request, timeout=10)
    print_json(ids=[instance.id for instance in response.instances], revision=response.revision)


def subscribe(channel, service):
    request = catalog_pb2.SubscribeRequest(service=service)
    for response in catalog_pb2_grpc.CatalogStub(channel).Subscribe(request):
        kind = response.WhichOneof("kind")
        if kind == "snapshot":
            print_json(snapshot=[instance.id for instance in response.snapshot.instances])
        if kind == "changes":
            for change in response.changes.changes:
                name = catalog_pb2.ChangeType.Name(change.type)
                print_json(change=name, id=change.instance.id, reason=change.reason)


def tree(channel, path):
    stub = tree_pb2_grpc.TreeStub(channel)
    created = stub.Create(tree_pb2.CreateRequest(path=path, data=b"from python"), timeout=10)
    node = stub.Get(tree_pb2.GetRequest(path=path), timeout=10).node
    listed = stub.List(tree_pb2.ListRequest(path="/"), timeout=10)
    try:
        stub.Create(tree_pb2.CreateRequest(path=path), timeout=10)
        code = "none"
    except grpc.RpcError as error:
        code = error.code().name
    print_json(
        revision=created.revision,
        data=node.data.decode(),
        paths=[found.path for found in listed.nodes],
        again=code,
    )


def main():
    _, _, target, command, *arguments = sys.argv
    with grpc.insecure_channel(target) as channel:
        {"register": register, "read": read, "subscribe": subscribe, "tree": tree}[command](channel, *arguments)


main()
