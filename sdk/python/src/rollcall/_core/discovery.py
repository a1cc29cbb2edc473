"""Subscriptions to the instances of a service: the cached view for a balancer, and the watch."""

import asyncio
from collections.abc import Mapping
from typing import Any, Literal

from ..model import Freshness, Instance, InstanceChange, InstanceSnapshot, InstanceState
from ..v1 import catalog_pb2 as pb
from . import limits
from .balancer import Balancer
from .engine import Engine
from .frozen import create_constructor
from .overdue import OverdueDetector
from .subscription import Subscription, Watch

_STATES: dict[int, InstanceState] = {
    pb.INSTANCE_STATE_STARTING: "STARTING",
    pb.INSTANCE_STATE_UP: "UP",
    pb.INSTANCE_STATE_DRAINING: "DRAINING",
}
_CHANGE_TYPES: dict[int, Literal["join", "change", "leave"]] = {
    pb.CHANGE_TYPE_JOIN: "join",
    pb.CHANGE_TYPE_CHANGE: "change",
    pb.CHANGE_TYPE_LEAVE: "leave",
}
_EMPTY: Mapping[str, Any] = frozendict()
_new_instance = create_constructor(Instance)


def parse_instance(message: pb.Instance) -> Instance:
    # Keyword arguments would cost more than the rest of the constructor.
    return _new_instance(
        message.service,
        message.id,
        message.address,
        message.port,
        message.url,
        _STATES.get(message.state, "DOWN"),
        message.weight,
        frozendict(tags) if (tags := message.tags) else _EMPTY,
        frozendict(ports) if (ports := message.ports) else _EMPTY,
        message.protocol,
        message.base_path,
        message.zone,
        message.region,
        message.suspect,
        tuple(reasons) if (reasons := message.reasons) else (),
        message.sequence,
        message.incarnation,
    )


def create_request(service: str, tags: Mapping[str, str] | None, zone: str) -> pb.SubscribeRequest:
    request = pb.SubscribeRequest(service=service, heartbeat_interval_ms=limits.HEARTBEAT_MS)
    if tags or zone:
        request.filter.CopyFrom(pb.InstanceFilter(tags=tags, zone=zone))
    return request


class _InstanceSubscription(Subscription):
    """Assembles the chunks of `Catalog.Subscribe`."""

    _method = "Catalog/Subscribe"
    _response = pb.SubscribeResponse

    def __init__(self, engine: Engine, request: pb.SubscribeRequest) -> None:
        super().__init__(engine, f"the service {request.service}")
        self._request = pb.SubscribeRequest()
        self._request.CopyFrom(request)
        self._instances: list[Instance] = []
        self._changes: list[pb.InstanceChange] = []

    def _publish_snapshot(self, snapshot: InstanceSnapshot, keep_previous: float) -> None:
        raise NotImplementedError

    def _publish_changes(self, changes: list[InstanceChange]) -> None:
        raise NotImplementedError

    def _create_request(self) -> pb.SubscribeRequest:
        self._instances, self._changes = [], []
        self._request.after_revision = self._revision
        return self._request

    def _handle_data(self, kind: str, message: Any) -> None:
        if kind == "snapshot":
            self._handle_snapshot(message.snapshot)
        elif kind == "changes":
            self._handle_changes(message.changes)

    def _handle_snapshot(self, chunk: pb.InstanceSnapshot) -> None:
        self._is_partial, self._changes = True, []
        self._instances.extend(map(parse_instance, chunk.instances))
        if not chunk.more:
            snapshot = InstanceSnapshot(tuple(self._instances), chunk.revision)
            self._instances = []
            self._publish_snapshot(snapshot, chunk.keep_previous_ms / 1000)
            self._commit(chunk.revision, is_snapshot=True)

    def _handle_changes(self, chunk: pb.InstanceChanges) -> None:
        self._is_partial = True
        self._changes.extend(chunk.changes)
        if chunk.more:
            return
        messages, self._changes = self._changes, []
        changes = []
        for number, it in enumerate(messages, 1):
            if it.type not in _CHANGE_TYPES:
                self._restart()
            instance, more = parse_instance(it.instance), number < len(messages)
            changes.append(
                InstanceChange(_CHANGE_TYPES[it.type], instance, chunk.revision, it.reason, more)
            )
        self._publish_changes(changes)
        self._commit(chunk.revision)


class InstanceWatch(_InstanceSubscription, Watch[InstanceSnapshot | InstanceChange]):
    """Delivers the instances as they are registered, without the effects of a split."""

    def __init__(self, engine: Engine, request: pb.SubscribeRequest) -> None:
        super().__init__(engine, request)
        self._request.applies_splits = True

    def _publish_snapshot(self, snapshot: InstanceSnapshot, keep_previous: float) -> None:
        self._emit(snapshot, 1024 * len(snapshot.instances))

    def _publish_changes(self, changes: list[InstanceChange]) -> None:
        for change in changes:
            self._emit(change)


class View(_InstanceSubscription):
    """The cached list of a service, and its balancer.

    A restored cluster lists servers that have stopped, and lacks newer ones until they register
    again. For the time that the member names, the view therefore prefers its previous list.
    """

    def __init__(self, engine: Engine, request: pb.SubscribeRequest) -> None:
        super().__init__(engine, request)
        self._request.with_split_routing = self._request.with_penalties = True
        overdue = OverdueDetector(self._schedule_overdue_check)
        self.balancer = Balancer(request.service, self.connection.reporter, overdue)
        self._penalized = frozenset[str]()
        self._cluster: dict[str, Instance] = {}
        self._published: dict[str, Instance] = {}
        self._sorted: tuple[Instance, ...] | None = None
        self._previous: dict[str, Instance] = {}
        self._previous_ids: dict[str, list[str]] = {}
        """The IDs in `_previous`, by URL."""
        self._restore_timer: asyncio.TimerHandle | None = None

    def list_instances(self) -> tuple[Instance, ...]:
        with self.balancer.lock:
            if self._sorted is None:
                self._sorted = tuple(sorted(self._published.values(), key=lambda it: it.sequence))
            return self._sorted

    def _handle_data(self, kind: str, message: Any) -> None:
        if kind == "split_routing":
            with self.balancer.lock:
                self.balancer.set_split(message.split_routing)
        elif kind == "penalties":
            self._set_penalties(frozenset(message.penalties.ids))
        else:
            super()._handle_data(kind, message)

    def _create_request(self) -> pb.SubscribeRequest:
        self._set_penalties(frozenset())
        return super()._create_request()

    def _on_freshness(self, event: Freshness) -> None:
        self._set_penalties(self._penalized)

    def _finish(self) -> None:
        self._set_penalties(frozenset())
        super()._finish()

    def _set_penalties(self, ids: frozenset[str]) -> None:
        self._penalized = ids
        self.balancer.penalized = () if self.is_loaded and self.is_stale else ids

    def _schedule_overdue_check(self, delay: float) -> None:
        self.runtime.post(lambda: self.runtime.loop.call_later(delay, self._report_overdue))

    def _report_overdue(self) -> None:
        with self.balancer.lock:
            overdue = self.balancer.overdue.check()
        for instance_id in set(overdue) - self._penalized:
            self.connection.send_signal(self._request.service, instance_id, "overdue")

    def _publish_snapshot(self, snapshot: InstanceSnapshot, keep_previous: float) -> None:
        if keep_previous and self._published:
            if self._restore_timer:
                self._restore_timer.cancel()
            self._restore_timer = self.runtime.loop.call_later(keep_previous, self._end_restore)
            self._previous, self._previous_ids = dict(self._published), {}
            for instance in self._previous.values():
                self._previous_ids.setdefault(instance.url, []).append(instance.id)
        elif self._epoch != self._stream_epoch:
            self._forget_previous()
        self._cluster = {instance.id: instance for instance in snapshot.instances}
        self._publish_all()

    def _publish_changes(self, changes: list[InstanceChange]) -> None:
        with self.balancer.lock:
            for change in changes:
                instance_id = change.instance.id
                if change.type != "leave":
                    self._cluster[instance_id] = change.instance
                else:
                    self._cluster.pop(instance_id, None)
                    if change.reason != "restored":
                        self._previous.pop(instance_id, None)
                self._publish(instance_id)

    def _publish_all(self) -> None:
        with self.balancer.lock:
            for instance_id in self._published | self._cluster:
                self._publish(instance_id)

    def _publish(self, instance_id: str) -> None:
        instance = self._cluster.get(instance_id)
        if self._restore_timer:
            if instance is None or "restored" in instance.reasons:
                instance = self._previous.get(instance_id)
            else:
                self._previous.pop(instance_id, None)
                for replaced_id in self._previous_ids.pop(instance.url, ()):
                    if self._previous.pop(replaced_id, None):
                        self._publish(replaced_id)
        if instance:
            self._published[instance_id] = instance
        else:
            self._published.pop(instance_id, None)
        self._sorted = None
        self.balancer.set(instance_id, instance)

    def _end_restore(self) -> None:
        self._forget_previous()
        self._publish_all()
        self._changed.notify()

    def _forget_previous(self) -> None:
        if self._restore_timer:
            self._restore_timer.cancel()
        self._restore_timer, self._previous, self._previous_ids = None, {}, {}
