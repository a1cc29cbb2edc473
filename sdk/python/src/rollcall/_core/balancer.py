"""Picks instances by the power of two choices. A pick and a change each take constant time.

The member has already turned health, splits and regions into weights.
"""

import random
import struct
import time
from collections.abc import Collection

from ..errors import NoInstanceError
from ..model import Instance
from ..v1 import catalog_pb2
from .overdue import OverdueDetector
from .reports import ActiveRow, Outcome, Reporter

_PENALTY_COMPARISONS = 20
_PENALTY_SECONDS = 60.0
# A shared penalty needs enough other instances to take the calls.
_SHARED_PENALTY_INSTANCES_MIN = 3
_MASK = 0xFFFFFFFF


class Endpoint:
    """An instance that receives traffic, with the calls that this client has on it."""

    __slots__ = ("calls", "instance", "is_listed", "penalty_comparisons", "penalty_until")

    def __init__(self, instance: Instance) -> None:
        self.instance = instance
        self.calls: set[Call] = set()
        self.is_listed = True
        self.penalty_comparisons = 0
        self.penalty_until = 0.0

    def take_load(self, penalized: Collection[str]) -> int:
        """Returns the active calls, plus one for any penalty. That uses up one comparison."""
        has_penalty = self.instance.id in penalized
        if self.penalty_comparisons > 0:
            self.penalty_comparisons -= 1
            has_penalty |= time.monotonic() < self.penalty_until
        return len(self.calls) + has_penalty


class Call:
    """One attempt at one instance. It is active until `end`."""

    __slots__ = ("_balancer", "_started_at", "duration", "endpoint", "instance")

    def __init__(self, balancer: Balancer, endpoint: Endpoint) -> None:
        self._balancer = balancer
        self.endpoint = endpoint
        self.instance = endpoint.instance
        self._started_at = time.perf_counter()
        self.duration: float | None = None
        """The time until the response began."""

    def mark_response(self) -> None:
        self.duration = time.perf_counter() - self._started_at
        with self._balancer.lock:
            self._balancer.overdue.end_wait(self.instance.id)

    def end(self, outcome: Outcome) -> None:
        """Ends the call. Only the first outcome counts."""
        duration = self.duration or time.perf_counter() - self._started_at
        self._balancer.end_call(self, outcome, int(duration * 1e6))


class _Pool:
    """A weighted set. Its weights are grouped by power of two, and sampled by rejection."""

    def __init__(self) -> None:
        self.weight = 0
        self._capacity = 0
        self._groups: dict[int, list[Endpoint]] = {}
        self._positions: dict[Endpoint, int] = {}

    def __len__(self) -> int:
        return len(self._positions)

    def add(self, endpoint: Endpoint) -> None:
        bound = 1 << (endpoint.instance.weight - 1).bit_length()
        group = self._groups.setdefault(bound, [])
        self._positions[endpoint] = len(group)
        group.append(endpoint)
        self.weight += endpoint.instance.weight
        self._capacity += bound

    def discard(self, endpoint: Endpoint) -> None:
        position = self._positions.pop(endpoint, None)
        if position is None:
            return
        bound = 1 << (endpoint.instance.weight - 1).bit_length()
        group = self._groups[bound]
        last = group.pop()
        if last is not endpoint:
            group[position], self._positions[last] = last, position
        self.weight -= endpoint.instance.weight
        self._capacity -= bound

    def choose(self, tried: Collection[Endpoint], penalized: Collection[str]) -> Endpoint | None:
        """Returns the less loaded of two weighted draws. A tie goes to the first."""
        excluded = [each for each in tried if each in self._positions]
        for endpoint in excluded:
            self.discard(endpoint)
        if penalized and len(self) < _SHARED_PENALTY_INSTANCES_MIN:
            penalized = ()
        chosen = self._draw() if self._positions else None
        if chosen and len(self._positions) > 1 and (load := chosen.take_load(penalized)):
            other = self._draw()
            if other is chosen:
                other = self._draw_rival(chosen)
            if other is not chosen and other.take_load(penalized) < load:
                chosen = other
        for endpoint in excluded:
            self.add(endpoint)
        return chosen

    def _draw_rival(self, first: Endpoint) -> Endpoint:
        """Replaces a repeated draw, so that a hung instance does not win against itself.

        A lighter rival counts only in proportion to its weight, or it would get half the calls.
        """
        self.discard(first)
        rival = self._draw()
        self.add(first)
        return rival if random.random() * first.instance.weight < rival.instance.weight else first

    def _draw(self) -> Endpoint:
        while True:
            point = int(random.random() * self._capacity)
            for bound, group in self._groups.items():
                index, offset = divmod(point, bound)
                if index < len(group):
                    if offset < group[index].instance.weight:
                        return group[index]
                    break
                point -= bound * len(group)


class Balancer:
    """The endpoints of one service. `set` and `set_split` need the lock."""

    def __init__(self, service: str, reporter: Reporter, overdue: OverdueDetector) -> None:
        self.overdue = overdue
        self.penalized: Collection[str] = ()
        """The IDs of the instances whose shared penalty counts."""
        self.lock = reporter.lock
        self.endpoints: dict[str, Endpoint] = {}
        self._service = service
        self._reporter = reporter
        self._split = catalog_pb2.SplitRouting()
        self._pools: dict[tuple[str, bool | None], _Pool] = {}
        """The pools by port name and side, which are built when they are first needed."""
        self._departed: set[Endpoint] = set()

    def set(self, instance_id: str, instance: Instance | None) -> None:
        """Adds, changes or removes an instance."""
        if instance and (instance.state != "UP" or instance.weight <= 0):
            instance = None
        if endpoint := self.endpoints.pop(instance_id, None):
            for pool in self._pools.values():
                pool.discard(endpoint)
            if instance is None or not _is_same_server(endpoint.instance, instance):
                self._retire(endpoint)
                endpoint = None
        if instance:
            self.endpoints[instance_id] = endpoint = endpoint or Endpoint(instance)
            endpoint.instance = instance
            for (port_name, side), pool in self._pools.items():
                if self._belongs(instance, port_name, side):
                    pool.add(endpoint)

    def set_split(self, split: catalog_pb2.SplitRouting) -> None:
        if (split.tag, split.new_version) != (self._split.tag, self._split.new_version):
            self._pools.clear()
        self._split = split

    def start_call(self, key: str | None, port_name: str, tried: Collection[Endpoint] = ()) -> Call:
        with self.lock:
            endpoint = None
            if self._split.pins_keys:
                side = self._choose_side(key, port_name, tried)
                endpoint = self._get_pool(port_name, side).choose(tried, self.penalized)
            endpoint = endpoint or self._get_pool(port_name, None).choose(tried, self.penalized)
            if endpoint is None:
                if not tried:
                    self._reporter.record((self._service, "", "", False), "failure", 0)
                port = f" with the port {port_name}" if port_name else ""
                raise NoInstanceError(
                    f"{self._service} has no instance{port} that is UP; "
                    f"run `rollcall why {self._service}`"
                )
            call = Call(self, endpoint)
            endpoint.calls.add(call)
            self.overdue.start_wait(call.instance.id)
            return call

    def end_call(self, call: Call, outcome: Outcome, duration_us: int) -> None:
        endpoint, instance = call.endpoint, call.instance
        with self.lock:
            if call not in endpoint.calls:
                return
            endpoint.calls.remove(call)
            self.overdue.end_wait(instance.id)
            if outcome == "cancelled":
                return
            if outcome != "failure":
                self.overdue.add_response(duration_us / 1e6)
            split, stage, is_new = self._split, "", False
            if split.tag and not instance.region:
                is_new = self._is_new(instance)
                if is_new or instance.tags.get(split.tag, "") in split.old_versions:
                    stage = split.stage
            self._reporter.record((self._service, stage, instance.id, is_new), outcome, duration_us)
            # The new version has no penalty, because a rollout must see its failures.
            if outcome == "failure" and not (is_new and split.pins_keys):
                endpoint.penalty_comparisons = _PENALTY_COMPARISONS
                endpoint.penalty_until = time.monotonic() + _PENALTY_SECONDS
            else:
                endpoint.penalty_comparisons = 0

    def _retire(self, endpoint: Endpoint) -> None:
        endpoint.is_listed = False
        if endpoint.calls:
            self._departed.add(endpoint)
            self._reporter.active_sources.add(self._take_active)

    def _take_active(self) -> list[ActiveRow]:
        """Returns the calls for which a drain waits, and forgets the instances that have none."""
        self._departed = {endpoint for endpoint in self._departed if endpoint.calls}
        if not self._departed:
            self._reporter.active_sources.discard(self._take_active)
        return sorted(
            (self._service, it.instance.id, len(it.calls), sum(bool(c.duration) for c in it.calls))
            for it in self._departed
        )

    def _choose_side(self, key: str | None, port_name: str, tried: Collection[Endpoint]) -> bool:
        if key is not None:
            data = key.encode(errors="surrogatepass")
            return hash_murmur3(data, self._split.hash_seed) < self._split.hash_threshold
        if tried:
            return self._is_new(next(iter(tried)).instance)
        new, old = self._get_pool(port_name, True).weight, self._get_pool(port_name, False).weight
        return random.random() * (new + old) < new

    def _get_pool(self, port_name: str, side: bool | None) -> _Pool:
        pool = self._pools.get((port_name, side))
        if pool is None:
            pool = self._pools[port_name, side] = _Pool()
            for endpoint in self.endpoints.values():
                if self._belongs(endpoint.instance, port_name, side):
                    pool.add(endpoint)
        return pool

    def _belongs(self, instance: Instance, port_name: str, side: bool | None) -> bool:
        has_port = not port_name or port_name in instance.ports
        return has_port and side in (None, self._is_new(instance))

    def _is_new(self, instance: Instance) -> bool:
        return instance.tags.get(self._split.tag, "") == self._split.new_version


def _is_same_server(a: Instance, b: Instance) -> bool:
    return (a.incarnation, a.url, a.ports) == (b.incarnation, b.url, b.ports)


def hash_murmur3(data: bytes, seed: int) -> int:
    """Returns the unsigned MurmurHash3 (x86, 32 bits)."""
    value, aligned = seed, len(data) & ~3
    for (block,) in struct.iter_unpack("<I", data[:aligned]):
        value ^= _scramble(block)
        value = ((value << 13 | value >> 19) * 5 + 0xE6546B64) & _MASK
    value ^= _scramble(int.from_bytes(data[aligned:], "little")) ^ len(data)
    value = (value ^ value >> 16) * 0x85EBCA6B & _MASK
    value = (value ^ value >> 13) * 0xC2B2AE35 & _MASK
    return value ^ value >> 16


def _scramble(block: int) -> int:
    block = block * 0xCC9E2D51 & _MASK
    return (block << 15 | block >> 17) * 0x1B873593 & _MASK
