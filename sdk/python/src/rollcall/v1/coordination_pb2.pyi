from rollcall.v1 import errors_pb2 as _errors_pb2
from rollcall.v1 import tree_pb2 as _tree_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class HoldKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    HOLD_KIND_UNSPECIFIED: _ClassVar[HoldKind]
    HOLD_KIND_LOCK: _ClassVar[HoldKind]
    HOLD_KIND_SEMAPHORE: _ClassVar[HoldKind]
    HOLD_KIND_ELECTION: _ClassVar[HoldKind]
    HOLD_KIND_NODE: _ClassVar[HoldKind]
HOLD_KIND_UNSPECIFIED: HoldKind
HOLD_KIND_LOCK: HoldKind
HOLD_KIND_SEMAPHORE: HoldKind
HOLD_KIND_ELECTION: HoldKind
HOLD_KIND_NODE: HoldKind

class LeaseRequest(_message.Message):
    __slots__ = ("secret", "timeout_ms", "label", "renewal", "leave")
    SECRET_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    LABEL_FIELD_NUMBER: _ClassVar[int]
    RENEWAL_FIELD_NUMBER: _ClassVar[int]
    LEAVE_FIELD_NUMBER: _ClassVar[int]
    secret: bytes
    timeout_ms: int
    label: str
    renewal: int
    leave: bool
    def __init__(self, secret: _Optional[bytes] = ..., timeout_ms: _Optional[int] = ..., label: _Optional[str] = ..., renewal: _Optional[int] = ..., leave: _Optional[bool] = ...) -> None: ...

class Lease(_message.Message):
    __slots__ = ("renewal", "duration_ms")
    RENEWAL_FIELD_NUMBER: _ClassVar[int]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    renewal: int
    duration_ms: int
    def __init__(self, renewal: _Optional[int] = ..., duration_ms: _Optional[int] = ...) -> None: ...

class HoldRequest(_message.Message):
    __slots__ = ("path", "value", "lease", "heartbeat_interval_ms", "kind", "limit", "sequential")
    PATH_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    SEQUENTIAL_FIELD_NUMBER: _ClassVar[int]
    path: str
    value: bytes
    lease: LeaseRequest
    heartbeat_interval_ms: int
    kind: HoldKind
    limit: int
    sequential: bool
    def __init__(self, path: _Optional[str] = ..., value: _Optional[bytes] = ..., lease: _Optional[_Union[LeaseRequest, _Mapping]] = ..., heartbeat_interval_ms: _Optional[int] = ..., kind: _Optional[_Union[HoldKind, str]] = ..., limit: _Optional[int] = ..., sequential: _Optional[bool] = ...) -> None: ...

class HoldResponse(_message.Message):
    __slots__ = ("lease", "node", "fencing_token", "is_holding", "heartbeat", "cluster_epoch")
    LEASE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    IS_HOLDING_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    lease: Lease
    node: str
    fencing_token: int
    is_holding: bool
    heartbeat: _tree_pb2.Heartbeat
    cluster_epoch: str
    def __init__(self, lease: _Optional[_Union[Lease, _Mapping]] = ..., node: _Optional[str] = ..., fencing_token: _Optional[int] = ..., is_holding: _Optional[bool] = ..., heartbeat: _Optional[_Union[_tree_pb2.Heartbeat, _Mapping]] = ..., cluster_epoch: _Optional[str] = ...) -> None: ...

class ParticipateRequest(_message.Message):
    __slots__ = ("path", "value", "lease", "heartbeat_interval_ms", "keys")
    PATH_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    path: str
    value: bytes
    lease: LeaseRequest
    heartbeat_interval_ms: int
    keys: ShareRequest
    def __init__(self, path: _Optional[str] = ..., value: _Optional[bytes] = ..., lease: _Optional[_Union[LeaseRequest, _Mapping]] = ..., heartbeat_interval_ms: _Optional[int] = ..., keys: _Optional[_Union[ShareRequest, _Mapping]] = ...) -> None: ...

class ParticipateResponse(_message.Message):
    __slots__ = ("lease", "participant", "keys", "heartbeat", "cluster_epoch")
    LEASE_FIELD_NUMBER: _ClassVar[int]
    PARTICIPANT_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    lease: Lease
    participant: str
    keys: ShareResponse
    heartbeat: _tree_pb2.Heartbeat
    cluster_epoch: str
    def __init__(self, lease: _Optional[_Union[Lease, _Mapping]] = ..., participant: _Optional[str] = ..., keys: _Optional[_Union[ShareResponse, _Mapping]] = ..., heartbeat: _Optional[_Union[_tree_pb2.Heartbeat, _Mapping]] = ..., cluster_epoch: _Optional[str] = ...) -> None: ...

class ShareRequest(_message.Message):
    __slots__ = ("offer", "stopped", "failing", "sequence")
    OFFER_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    FAILING_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    offer: KeyOffer
    stopped: _containers.RepeatedCompositeFieldContainer[KeyToken]
    failing: KeyFailures
    sequence: int
    def __init__(self, offer: _Optional[_Union[KeyOffer, _Mapping]] = ..., stopped: _Optional[_Iterable[_Union[KeyToken, _Mapping]]] = ..., failing: _Optional[_Union[KeyFailures, _Mapping]] = ..., sequence: _Optional[int] = ...) -> None: ...

class KeyOffer(_message.Message):
    __slots__ = ("keys",)
    KEYS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, keys: _Optional[_Iterable[str]] = ...) -> None: ...

class KeyToken(_message.Message):
    __slots__ = ("key", "fencing_token")
    KEY_FIELD_NUMBER: _ClassVar[int]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    key: str
    fencing_token: int
    def __init__(self, key: _Optional[str] = ..., fencing_token: _Optional[int] = ...) -> None: ...

class KeyFailures(_message.Message):
    __slots__ = ("keys",)
    KEYS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedCompositeFieldContainer[KeyFailure]
    def __init__(self, keys: _Optional[_Iterable[_Union[KeyFailure, _Mapping]]] = ...) -> None: ...

class KeyFailure(_message.Message):
    __slots__ = ("key", "error")
    KEY_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    key: str
    error: str
    def __init__(self, key: _Optional[str] = ..., error: _Optional[str] = ...) -> None: ...

class ShareResponse(_message.Message):
    __slots__ = ("is_complete", "start", "stop", "lost", "applied", "error")
    IS_COMPLETE_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    STOP_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    is_complete: bool
    start: _containers.RepeatedCompositeFieldContainer[KeyToken]
    stop: _containers.RepeatedCompositeFieldContainer[KeyToken]
    lost: _containers.RepeatedCompositeFieldContainer[KeyToken]
    applied: int
    error: _errors_pb2.ErrorDetail
    def __init__(self, is_complete: _Optional[bool] = ..., start: _Optional[_Iterable[_Union[KeyToken, _Mapping]]] = ..., stop: _Optional[_Iterable[_Union[KeyToken, _Mapping]]] = ..., lost: _Optional[_Iterable[_Union[KeyToken, _Mapping]]] = ..., applied: _Optional[int] = ..., error: _Optional[_Union[_errors_pb2.ErrorDetail, _Mapping]] = ...) -> None: ...

class QueuesRequest(_message.Message):
    __slots__ = ("path", "consistency", "min_revision", "after", "is_exact", "key", "find", "has_unserved_keys", "contender_limit", "key_limit")
    PATH_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    IS_EXACT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    FIND_FIELD_NUMBER: _ClassVar[int]
    HAS_UNSERVED_KEYS_FIELD_NUMBER: _ClassVar[int]
    CONTENDER_LIMIT_FIELD_NUMBER: _ClassVar[int]
    KEY_LIMIT_FIELD_NUMBER: _ClassVar[int]
    path: str
    consistency: _tree_pb2.Consistency
    min_revision: int
    after: str
    is_exact: bool
    key: str
    find: str
    has_unserved_keys: bool
    contender_limit: int
    key_limit: int
    def __init__(self, path: _Optional[str] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ..., after: _Optional[str] = ..., is_exact: _Optional[bool] = ..., key: _Optional[str] = ..., find: _Optional[str] = ..., has_unserved_keys: _Optional[bool] = ..., contender_limit: _Optional[int] = ..., key_limit: _Optional[int] = ...) -> None: ...

class QueuesResponse(_message.Message):
    __slots__ = ("queues", "revision", "next_after", "is_partial")
    QUEUES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    IS_PARTIAL_FIELD_NUMBER: _ClassVar[int]
    queues: _containers.RepeatedCompositeFieldContainer[Queue]
    revision: int
    next_after: str
    is_partial: bool
    def __init__(self, queues: _Optional[_Iterable[_Union[Queue, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ..., is_partial: _Optional[bool] = ...) -> None: ...

class Queue(_message.Message):
    __slots__ = ("path", "kind", "limit", "holder_count", "waiter_count", "contenders", "is_continued", "last_run", "key_counts", "keys", "matching_keys")
    PATH_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    HOLDER_COUNT_FIELD_NUMBER: _ClassVar[int]
    WAITER_COUNT_FIELD_NUMBER: _ClassVar[int]
    CONTENDERS_FIELD_NUMBER: _ClassVar[int]
    IS_CONTINUED_FIELD_NUMBER: _ClassVar[int]
    LAST_RUN_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNTS_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    MATCHING_KEYS_FIELD_NUMBER: _ClassVar[int]
    path: str
    kind: str
    limit: int
    holder_count: int
    waiter_count: int
    contenders: _containers.RepeatedCompositeFieldContainer[Contender]
    is_continued: bool
    last_run: LastRun
    key_counts: KeyCounts
    keys: _containers.RepeatedCompositeFieldContainer[KeyStatus]
    matching_keys: int
    def __init__(self, path: _Optional[str] = ..., kind: _Optional[str] = ..., limit: _Optional[int] = ..., holder_count: _Optional[int] = ..., waiter_count: _Optional[int] = ..., contenders: _Optional[_Iterable[_Union[Contender, _Mapping]]] = ..., is_continued: _Optional[bool] = ..., last_run: _Optional[_Union[LastRun, _Mapping]] = ..., key_counts: _Optional[_Union[KeyCounts, _Mapping]] = ..., keys: _Optional[_Iterable[_Union[KeyStatus, _Mapping]]] = ..., matching_keys: _Optional[int] = ...) -> None: ...

class Contender(_message.Message):
    __slots__ = ("node", "state", "is_shared", "limit", "session", "host", "client", "value", "since", "key_count", "stuck_keys", "failing_keys")
    NODE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    IS_SHARED_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    STUCK_KEYS_FIELD_NUMBER: _ClassVar[int]
    FAILING_KEYS_FIELD_NUMBER: _ClassVar[int]
    node: str
    state: str
    is_shared: bool
    limit: int
    session: int
    host: str
    client: str
    value: str
    since: int
    key_count: int
    stuck_keys: _containers.RepeatedScalarFieldContainer[str]
    failing_keys: _containers.RepeatedCompositeFieldContainer[KeyFailure]
    def __init__(self, node: _Optional[str] = ..., state: _Optional[str] = ..., is_shared: _Optional[bool] = ..., limit: _Optional[int] = ..., session: _Optional[int] = ..., host: _Optional[str] = ..., client: _Optional[str] = ..., value: _Optional[str] = ..., since: _Optional[int] = ..., key_count: _Optional[int] = ..., stuck_keys: _Optional[_Iterable[str]] = ..., failing_keys: _Optional[_Iterable[_Union[KeyFailure, _Mapping]]] = ...) -> None: ...

class LastRun(_message.Message):
    __slots__ = ("state", "host", "client", "started_at", "ended_at", "error")
    STATE_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    state: str
    host: str
    client: str
    started_at: int
    ended_at: int
    error: str
    def __init__(self, state: _Optional[str] = ..., host: _Optional[str] = ..., client: _Optional[str] = ..., started_at: _Optional[int] = ..., ended_at: _Optional[int] = ..., error: _Optional[str] = ...) -> None: ...

class KeyCounts(_message.Message):
    __slots__ = ("total", "stuck", "failing", "unowned", "unserved", "since", "is_lower_bound")
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    STUCK_FIELD_NUMBER: _ClassVar[int]
    FAILING_FIELD_NUMBER: _ClassVar[int]
    UNOWNED_FIELD_NUMBER: _ClassVar[int]
    UNSERVED_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    IS_LOWER_BOUND_FIELD_NUMBER: _ClassVar[int]
    total: int
    stuck: int
    failing: int
    unowned: int
    unserved: int
    since: int
    is_lower_bound: bool
    def __init__(self, total: _Optional[int] = ..., stuck: _Optional[int] = ..., failing: _Optional[int] = ..., unowned: _Optional[int] = ..., unserved: _Optional[int] = ..., since: _Optional[int] = ..., is_lower_bound: _Optional[bool] = ...) -> None: ...

class KeyStatus(_message.Message):
    __slots__ = ("key", "state", "owner", "host", "fencing_token", "since", "is_unserved", "error")
    KEY_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    IS_UNSERVED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    key: str
    state: str
    owner: str
    host: str
    fencing_token: int
    since: int
    is_unserved: bool
    error: str
    def __init__(self, key: _Optional[str] = ..., state: _Optional[str] = ..., owner: _Optional[str] = ..., host: _Optional[str] = ..., fencing_token: _Optional[int] = ..., since: _Optional[int] = ..., is_unserved: _Optional[bool] = ..., error: _Optional[str] = ...) -> None: ...
