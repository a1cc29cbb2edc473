"""Keeps the instance list of a service up to date, and retains it while disconnected.

Usage: python3 subscribe.py SERVICE MEMBER...
"""
import itertools
import random
import sys
import time
import grpc
from connection import HEARTBEAT_MS, auth, connect, receive
from rollcall.v1 import catalog_pb2 as pb, catalog_pb2_grpc as rpc

service, members = sys.argv[1], sys.argv[2:]
instances, chunks, revision, epoch = {}, {}, 0, ""  # the epoch is that of the list and its revision
earlier, earlier_until = {}, 0  # the list from before a restore, and until when it applies


def apply(message, stream_epoch):
    """Updates the list and its revision. A snapshot takes effect only after its last chunk."""
    global instances, chunks, revision, epoch
    kind = message.WhichOneof("kind")
    if kind == "snapshot":
        chunks.update((instance.id, instance) for instance in message.snapshot.instances)
        if message.snapshot.more:
            return
        if stream_epoch != epoch:
            change_epoch(stream_epoch, message.snapshot.epoch_age_ms)
        instances, chunks, revision, epoch = chunks, {}, message.snapshot.revision, stream_epoch
    elif kind == "changes":
        for change in message.changes.changes:
            if change.type == pb.CHANGE_TYPE_LEAVE:
                instances.pop(change.instance.id, None)
                if change.reason != "restored":
                    earlier.pop(change.instance.id, None)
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


def change_epoch(new_epoch, age_ms):
    """Keeps the list for the first minute after a restore, because it is newer than the backup."""
    global earlier, earlier_until
    is_same_cluster = new_epoch.split(".")[0] == epoch.split(".")[0]
    is_restore = is_same_cluster or any("restored" in instance.reasons for instance in chunks.values())
    earlier = dict(listed())
    earlier_until = time.monotonic() + 60 - age_ms / 1000 if earlier and is_restore else 0


def listed():
    """Returns the instances by ID. After a restore, those known only from the backup are omitted."""
    if time.monotonic() >= earlier_until:
        return instances
    return earlier | {id: instance for id, instance in instances.items() if "restored" not in instance.reasons}


def endpoints():
    """Returns the instances that receive traffic, in registration order."""
    order = sorted(listed().values(), key=lambda instance: (instance.create_revision, instance.ordinal))
    return [instance for instance in order if instance.state == pb.INSTANCE_STATE_UP and instance.weight > 0]


def pick():
    """Picks an endpoint by weight. Call it for each request: the weights implement splits."""
    candidates = endpoints()
    return random.choices(candidates, [instance.weight for instance in candidates])[0]


for attempt in itertools.count():
    chunks, stream_epoch = {}, ""
    try:
        with connect(members[attempt % len(members)]) as channel:
            request = pb.SubscribeRequest(service=service, after_revision=revision, heartbeat_interval_ms=HEARTBEAT_MS)
            headers = [*auth, ("rollcall-cluster-epoch", epoch)]
            for message in receive(rpc.CatalogStub(channel).Subscribe(request, metadata=headers)):
                stream_epoch = message.cluster_epoch or stream_epoch
                apply(message, stream_epoch)
    except grpc.RpcError as error:
        print("disconnected:", error.details(), file=sys.stderr)
    except TimeoutError as error:
        print("disconnected:", error, file=sys.stderr)
    time.sleep(random.uniform(0, 0.2))
