"""The data that the SDK returns, and the options that it takes. Durations are in seconds."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from os import PathLike
from typing import Literal, TypedDict

type CheckStatus = Literal["passing", "warning", "critical"]
type InstanceState = Literal["STARTING", "UP", "DRAINING", "DOWN"]
type WatchScope = Literal["node", "children", "subtree"]


@dataclass(frozen=True, slots=True)
class Instance:
    """A registered server of a service."""

    service: str
    id: str
    address: str
    port: int
    url: str
    """The protocol, address, port and base path."""
    state: InstanceState
    weight: int
    tags: Mapping[str, str]
    ports: Mapping[str, int]
    protocol: str
    base_path: str
    zone: str
    region: str
    """The region from which this copy was imported. Empty for a local instance."""
    suspect: bool
    """True if the instance is served although it may be dead."""
    reasons: tuple[str, ...]
    """Why the instance is not healthy. Empty if it is."""
    sequence: int
    """The position in the service's order of registration."""
    incarnation: int
    """The revision at which a registration last claimed the ID."""


@dataclass(frozen=True, slots=True)
class Node:
    """A record in the cluster's tree."""

    path: str
    data: bytes
    version: int
    """The number of changes to the data. Pass it to `put` or `delete` for a compare-and-set."""
    create_revision: int
    modify_revision: int
    ephemeral: bool

    @property
    def text(self) -> str:
        """The data, decoded as UTF-8."""
        return self.data.decode()


@dataclass(frozen=True, slots=True)
class InstanceSnapshot:
    """All instances. It comes first, and replaces the list again after a gap."""

    instances: tuple[Instance, ...]
    revision: int
    type: Literal["snapshot"] = "snapshot"


@dataclass(frozen=True, slots=True)
class InstanceChange:
    """A change of one instance."""

    type: Literal["join", "change", "leave"]
    instance: Instance
    revision: int
    reason: str
    """Why the instance has left, such as "closed" or "expired"."""
    more: bool
    """True if another change of the same revision follows."""


@dataclass(frozen=True, slots=True)
class NodeSnapshot:
    """All nodes in the scope. It comes first, and replaces them again after a gap."""

    nodes: tuple[Node, ...]
    revision: int
    type: Literal["snapshot"] = "snapshot"


@dataclass(frozen=True, slots=True)
class NodeChange:
    """A change of one node. A deletion has the node's last state."""

    type: Literal["created", "changed", "deleted"]
    node: Node
    revision: int
    more: bool
    """True if another change of the same revision follows."""


@dataclass(frozen=True, slots=True)
class Freshness:
    """The watch may be behind the cluster ("stale"), or has caught up again ("live")."""

    type: Literal["stale", "live"]


type InstanceEvent = InstanceSnapshot | InstanceChange | Freshness
type NodeEvent = NodeSnapshot | NodeChange | Freshness
type Endpoints = str | Sequence[str] | None


class ClientOptions(TypedDict, total=False):
    """The options of `connect`. Most default to the variable ROLLCALL_ plus their name."""

    token: str
    token_file: str | PathLike[str]
    """A file with the token, which is read again when it changes."""
    ca: str | PathLike[str]
    """A PEM file or PEM text, or "default" for the system's store. It turns TLS on."""
    cert: str | PathLike[str]
    key: str | PathLike[str]
    namespace: str
    insecure: bool
    """Allows a token without TLS beyond loopback."""
    timeout: float
    """The default timeout of calls. Default: 5."""


class RegisterOptions(TypedDict, total=False):
    """The options of `register` and `lifespan`."""

    id: str
    """Default: HOSTNAME-PORT."""
    address: str
    """The address that callers use. Default: that of the route to the members."""
    listen_address: str
    """The IP address to which the server is bound, from which the member derives `address`."""
    protocol: str
    """Default: "http"."""
    base_path: str
    ports: Mapping[str, int]
    tags: Mapping[str, str]
    weight: int
    zone: str
    takeover: bool
    """Takes the ID even from a live server at another address."""
    ready: bool
    """If false, the instance is STARTING until `set_ready`."""
    checks: Mapping[str, Callable[[], object] | CheckStatus]
    """Functions that fail by raising or returning False, or first results for `report_check`."""
    check_interval: float
    """Default: 5."""
    check_timeout: float
    """Default: 2."""
    handle_signals: bool
    """If true (the default), SIGTERM and SIGINT drain the instance before they take effect."""
