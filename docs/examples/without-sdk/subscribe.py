"""Keeps the instance list of a service up to date, and retains it while disconnected.

Usage: python3 subscribe.py SERVICE MEMBER...
"""
import itertools, random, sys, time
import grpc
from connection import auth, connect
from rollcall.v1 import catalog_pb2 as pb, catalog_pb2_grpc as rpc

service, members = sys.argv[1], sys.argv[2:]
instances, chunks, revision, epoch = {}, {}, 0, ""


def apply(message):
    """Updates the list and its revision. A snapshot takes effect only after its last chunk."""
    global instances, chunks, revision
    kind = message.WhichOneof("kind")
    if kind == "snapshot":
        chunks.update((instance.id, instance) for instance in message.snapshot.instances)
        if message.snapshot.more:
            return
        instances, chunks, revision = chunks, {}, message.snapshot.revision
    elif kind == "changes":
        for change in message.changes.changes:
            if change.type == pb.CHANGE_TYPE_LEAVE:
                instances.pop(change.instance.id, None)
            else:
                instances[change.instance.id] = change.instance
        if not message.changes.more:
            revision = message.changes.revision
    elif kind == "bookmark":
        revision = message.bookmark
        return
    elif kind == "stale":
        print("the member has no leader: the list may be stale", flush=True)
        return
    else:
        return
    print(revision, [instance.url for instance in endpoints()], flush=True)
    if endpoints():
        print("next request to", pick().address, file=sys.stderr)


def endpoints():
    """Returns the instances that receive traffic, in registration order."""
    order = sorted(instances.values(), key=lambda instance: (instance.create_revision, instance.ordinal))
    return [instance for instance in order if instance.state == pb.INSTANCE_STATE_UP and instance.weight > 0]


def pick():
    """Picks an endpoint by weight. Call it for each request: the weights implement splits."""
    candidates = endpoints()
    return random.choices(candidates, [instance.weight for instance in candidates])[0]


for attempt in itertools.count():
    chunks = {}
    try:
        with connect(members[attempt % len(members)]) as channel:
            request = pb.SubscribeRequest(service=service, after_revision=revision)
            headers = [*auth, ("rollcall-cluster-epoch", epoch)]
            for message in rpc.CatalogStub(channel).Subscribe(request, metadata=headers):
                if message.cluster_epoch and message.cluster_epoch != epoch:
                    epoch, revision = message.cluster_epoch, 0  # revisions do not carry across epochs
                apply(message)
    except grpc.RpcError as error:
        print("disconnected:", error.details(), file=sys.stderr)
    time.sleep(random.uniform(0, 0.2))
