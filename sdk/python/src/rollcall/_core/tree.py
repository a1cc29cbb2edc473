"""Reads, writes and watches of nodes."""

import contextlib
from typing import Any, Literal

from ..errors import InvalidArgumentError, NodeExistsError, NoNodeError, RollcallError
from ..model import Node, NodeChange, NodeSnapshot, WatchScope
from ..v1 import tree_pb2 as pb
from . import limits
from .engine import Engine
from .frozen import create_constructor
from .subscription import Subscription, Watch

_SCOPES = {
    "node": pb.WATCH_SCOPE_NODE,
    "children": pb.WATCH_SCOPE_CHILDREN,
    "subtree": pb.WATCH_SCOPE_SUBTREE,
}
_EVENT_TYPES: dict[int, Literal["created", "changed", "deleted"]] = {
    pb.EVENT_TYPE_CREATED: "created",
    pb.EVENT_TYPE_CHANGED: "changed",
    pb.EVENT_TYPE_DELETED: "deleted",
}
_SKIPPED_EVENT_TYPES = (pb.EVENT_TYPE_OVERRIDDEN, pb.EVENT_TYPE_HEALTH_CHANGED)
_new_node = create_constructor(Node)


def encode_data(data: str | bytes) -> bytes:
    return data.encode() if isinstance(data, str) else data


def _parse_node(message: pb.Node) -> Node:
    return _create_node(message.path, message.data, message.stat)


def _create_node(path: str, data: bytes, stat: pb.Stat) -> Node:
    is_ephemeral = stat.kind == pb.NODE_KIND_EPHEMERAL
    return _new_node(
        path, data, stat.version, stat.create_revision, stat.modify_revision, is_ephemeral
    )


class Tree:
    """One operation on the tree. All its calls share a deadline."""

    def __init__(self, engine: Engine, timeout: float | None) -> None:
        self._call = engine.connection.call
        self._deadline = engine.get_deadline(timeout)

    async def get(self, path: str) -> Node | None:
        request = pb.GetRequest(path=path)
        with contextlib.suppress(NoNodeError):
            response = await self._call(
                "Tree/Get", request, pb.GetResponse, self._deadline, is_write=False
            )
            if response.HasField("node"):
                return _parse_node(response.node)
        return None

    async def put(self, path: str, data: str | bytes, version: int | None) -> Node:
        request = pb.SetRequest(path=path, data=encode_data(data), version=version)
        if version is None:
            request.create_as = pb.NODE_KIND_PERSISTENT
        while True:
            try:
                response = await self._call(
                    "Tree/Set", request, pb.SetResponse, self._deadline, is_write=True
                )
                return _create_node(path, request.data, response.stat)
            except NoNodeError:
                if version is not None:
                    raise
            # A cluster before version 15 ignores `create_as`.
            with contextlib.suppress(NodeExistsError):
                return await self.create(path, data, sequential=False)

    async def create(self, path: str, data: str | bytes, sequential: bool) -> Node:
        request = pb.CreateRequest(path=path, data=encode_data(data), sequential=sequential)
        while True:
            try:
                response = await self._call(
                    "Tree/Create", request, pb.CreateResponse, self._deadline, is_write=True
                )
                return _create_node(response.path, request.data, response.stat)
            except RollcallError as error:
                if error.code != "NO_PARENT":
                    raise
            with contextlib.suppress(NodeExistsError):
                await self.create(path.rpartition("/")[0], b"", sequential=False)

    async def delete(self, path: str, version: int | None, recursive: bool) -> None:
        request = pb.DeleteRequest(path=path, version=version, recursive=recursive)
        await self._call("Tree/Delete", request, pb.DeleteResponse, self._deadline, is_write=True)

    async def list_nodes(self, path: str, recursive: bool) -> tuple[Node, ...]:
        request = pb.ListRequest(path=path, with_data=True, recursive=recursive)
        nodes: list[Node] = []
        while True:
            page = await self._call(
                "Tree/List", request, pb.ListResponse, self._deadline, is_write=False
            )
            nodes.extend(map(_parse_node, page.nodes))
            if not page.next_after:
                return tuple(nodes)
            request.after = page.next_after

    async def list_queue(self, path: str) -> tuple[Node, ...]:
        """Returns the candidates of an election or the participants of a group, oldest first."""
        try:
            nodes = await self.list_nodes(path, recursive=False)
        except NoNodeError:
            return ()
        ephemerals = (it for it in nodes if it.ephemeral)
        return tuple(sorted(ephemerals, key=lambda it: it.create_revision))


class _NodeSubscription(Subscription):
    """Assembles the chunks of `Tree.Watch`."""

    _method = "Tree/Watch"
    _response = pb.WatchResponse

    def __init__(self, engine: Engine, path: str, scope: WatchScope = "node") -> None:
        super().__init__(engine, path)
        if scope not in _SCOPES:
            raise InvalidArgumentError(f"the scope must be one of {list(_SCOPES)}, got {scope!r}")
        self._request = pb.WatchRequest(
            path=path, scope=_SCOPES[scope], heartbeat_interval_ms=limits.HEARTBEAT_MS
        )
        self._nodes: dict[str, Node] | None = None
        """The chunks of an incomplete snapshot."""
        self._events: list[pb.Event] = []

    def _publish(self, event: NodeSnapshot | NodeChange) -> None:
        raise NotImplementedError

    def _create_request(self) -> pb.WatchRequest:
        self._nodes, self._events = None, []
        if self._revision:
            self._request.after_revision = self._revision
        else:
            self._request.snapshot = True
        return self._request

    def _handle_data(self, kind: str, message: Any) -> None:
        self._is_partial = True
        if kind == "snapshot":
            self._handle_snapshot(message.snapshot)
        else:
            self._handle_events(message.events)

    def _handle_snapshot(self, chunk: pb.Snapshot) -> None:
        if self._nodes is None or chunk.restarted:
            self._nodes, self._events = {}, []
        for it in chunk.nodes:
            node = _parse_node(it.node)
            self._nodes[node.path] = node
        if chunk.complete:
            self._publish(NodeSnapshot(tuple(self._nodes.values()), chunk.revision))
            self._nodes = None
            self._commit(chunk.revision, is_snapshot=True)

    def _handle_events(self, chunk: pb.Events) -> None:
        self._events.extend(it for it in chunk.events if it.type not in _SKIPPED_EVENT_TYPES)
        if chunk.more:
            return
        events, self._events = self._events, []
        if any(it.type not in _EVENT_TYPES for it in events):
            self._restart()
        for number, it in enumerate(events, 1):
            node, kind = _parse_node(it.node), _EVENT_TYPES[it.type]
            if self._nodes is None:
                self._publish(NodeChange(kind, node, chunk.revision, number < len(events)))
            elif kind == "deleted":
                self._nodes.pop(node.path, None)
            else:
                self._nodes[node.path] = node
        if self._nodes is None:
            self._commit(chunk.revision)


class NodeWatch(_NodeSubscription, Watch[NodeSnapshot | NodeChange]):
    def _publish(self, event: NodeSnapshot | NodeChange) -> None:
        nodes = event.nodes if event.type == "snapshot" else (event.node,)
        self._emit(event, sum(len(node.data) + 256 for node in nodes))


class CachedNode(_NodeSubscription):
    node: Node | None = None

    def _publish(self, event: NodeSnapshot | NodeChange) -> None:
        if event.type == "snapshot":
            self.node = event.nodes[0] if event.nodes else None
        else:
            self.node = None if event.type == "deleted" else event.node
