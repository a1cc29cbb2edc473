"""Creates, reads, updates and watches nodes. It needs `read /jobs` and `write /jobs`.

Usage: python3 tree.py MEMBER
"""
import sys
import grpc
from connection import auth, connect
from rollcall.v1 import errors_pb2, tree_pb2 as pb, tree_pb2_grpc as rpc


def detail(error):
    trailer = dict(error.trailing_metadata()).get("rollcall-error-bin", b"")
    return errors_pb2.ErrorDetail.FromString(trailer)


with connect(sys.argv[1]) as channel:
    tree = rpc.TreeStub(channel)
    watch = tree.Watch(pb.WatchRequest(path="/jobs", scope=pb.WATCH_SCOPE_SUBTREE, snapshot=True), metadata=auth)
    while not next(watch).snapshot.complete:  # skip the empty initial snapshot
        pass
    tree.Create(pb.CreateRequest(path="/jobs"), metadata=auth, timeout=5)
    job = tree.Create(pb.CreateRequest(path="/jobs/job-", data=b"resize", sequential=True), metadata=auth, timeout=5)
    node = tree.Get(pb.GetRequest(path=job.path), metadata=auth, timeout=5).node
    print("created", node.path, node.data.decode())

    tree.Set(pb.SetRequest(path=job.path, data=b"done", version=node.stat.version), metadata=auth, timeout=5)
    try:
        tree.Set(pb.SetRequest(path=job.path, data=b"late", version=node.stat.version), metadata=auth, timeout=5)
    except grpc.RpcError as error:
        print("rejected", detail(error).code, error.code().name)

    guard = pb.Guard(path=job.path, version=1)
    move = [
        pb.Operation(delete=pb.DeleteRequest(path=job.path)),
        pb.Operation(create=pb.CreateRequest(path="/jobs/last", data=b"done")),
    ]
    tree.Transact(pb.TransactRequest(guards=[guard], operations=move), metadata=auth, timeout=5)
    for message in watch:
        for event in message.events.events:
            print(message.events.revision, pb.EventType.Name(event.type), event.node.path)
            if event.node.path == "/jobs/last":
                sys.exit()
