from rollcall.v1 import catalog_pb2 as _catalog_pb2
from rollcall.v1 import coordination_pb2 as _coordination_pb2
from rollcall.v1 import errors_pb2 as _errors_pb2
from rollcall.v1 import traffic_pb2 as _traffic_pb2
from rollcall.v1 import tree_pb2 as _tree_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TouchRequest(_message.Message):
    __slots__ = ("secret", "touch")
    SECRET_FIELD_NUMBER: _ClassVar[int]
    TOUCH_FIELD_NUMBER: _ClassVar[int]
    secret: bytes
    touch: int
    def __init__(self, secret: _Optional[bytes] = ..., touch: _Optional[int] = ...) -> None: ...

class TouchResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class OpenSessionRequest(_message.Message):
    __slots__ = ("secret", "timeout_ms", "grace_ms", "label", "register", "delegator")
    SECRET_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    GRACE_MS_FIELD_NUMBER: _ClassVar[int]
    LABEL_FIELD_NUMBER: _ClassVar[int]
    REGISTER_FIELD_NUMBER: _ClassVar[int]
    DELEGATOR_FIELD_NUMBER: _ClassVar[int]
    secret: bytes
    timeout_ms: int
    grace_ms: int
    label: str
    register: _catalog_pb2.RegisterRequest
    delegator: Delegator
    def __init__(self, secret: _Optional[bytes] = ..., timeout_ms: _Optional[int] = ..., grace_ms: _Optional[int] = ..., label: _Optional[str] = ..., register: _Optional[_Union[_catalog_pb2.RegisterRequest, _Mapping]] = ..., delegator: _Optional[_Union[Delegator, _Mapping]] = ...) -> None: ...

class Delegator(_message.Message):
    __slots__ = ("identities", "revision")
    IDENTITIES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    identities: _containers.RepeatedScalarFieldContainer[str]
    revision: int
    def __init__(self, identities: _Optional[_Iterable[str]] = ..., revision: _Optional[int] = ...) -> None: ...

class OpenSessionResponse(_message.Message):
    __slots__ = ("session", "timeout_ms", "grace_ms", "epoch", "last_seq", "register")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    GRACE_MS_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    LAST_SEQ_FIELD_NUMBER: _ClassVar[int]
    REGISTER_FIELD_NUMBER: _ClassVar[int]
    session: int
    timeout_ms: int
    grace_ms: int
    epoch: int
    last_seq: int
    register: _catalog_pb2.RegisterResponse
    def __init__(self, session: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., grace_ms: _Optional[int] = ..., epoch: _Optional[int] = ..., last_seq: _Optional[int] = ..., register: _Optional[_Union[_catalog_pb2.RegisterResponse, _Mapping]] = ...) -> None: ...

class CloseSessionRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SessionInfo(_message.Message):
    __slots__ = ("session", "timeout_ms", "grace_ms", "epoch", "detached", "last_seq", "last_revision", "nodes", "label", "opened_at", "member")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    GRACE_MS_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    DETACHED_FIELD_NUMBER: _ClassVar[int]
    LAST_SEQ_FIELD_NUMBER: _ClassVar[int]
    LAST_REVISION_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    LABEL_FIELD_NUMBER: _ClassVar[int]
    OPENED_AT_FIELD_NUMBER: _ClassVar[int]
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    session: int
    timeout_ms: int
    grace_ms: int
    epoch: int
    detached: bool
    last_seq: int
    last_revision: int
    nodes: int
    label: str
    opened_at: int
    member: str
    def __init__(self, session: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., grace_ms: _Optional[int] = ..., epoch: _Optional[int] = ..., detached: _Optional[bool] = ..., last_seq: _Optional[int] = ..., last_revision: _Optional[int] = ..., nodes: _Optional[int] = ..., label: _Optional[str] = ..., opened_at: _Optional[int] = ..., member: _Optional[str] = ...) -> None: ...

class ListSessionsRequest(_message.Message):
    __slots__ = ("consistency", "min_revision", "limit", "after")
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    consistency: _tree_pb2.Consistency
    min_revision: int
    limit: int
    after: int
    def __init__(self, consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[int] = ...) -> None: ...

class ListSessionsResponse(_message.Message):
    __slots__ = ("sessions", "revision", "next_after")
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    sessions: _containers.RepeatedCompositeFieldContainer[SessionInfo]
    revision: int
    next_after: int
    def __init__(self, sessions: _Optional[_Iterable[_Union[SessionInfo, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[int] = ...) -> None: ...

class GetSessionRequest(_message.Message):
    __slots__ = ("session", "consistency", "min_revision", "limit", "after")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    session: int
    consistency: _tree_pb2.Consistency
    min_revision: int
    limit: int
    after: str
    def __init__(self, session: _Optional[int] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ...) -> None: ...

class GetSessionResponse(_message.Message):
    __slots__ = ("session", "paths", "revision", "next_after")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    session: SessionInfo
    paths: _containers.RepeatedScalarFieldContainer[str]
    revision: int
    next_after: str
    def __init__(self, session: _Optional[_Union[SessionInfo, _Mapping]] = ..., paths: _Optional[_Iterable[str]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ...) -> None: ...

class RevokeSessionRequest(_message.Message):
    __slots__ = ("session", "actor", "reason", "nodes_revision")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    NODES_REVISION_FIELD_NUMBER: _ClassVar[int]
    session: int
    actor: str
    reason: str
    nodes_revision: int
    def __init__(self, session: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., nodes_revision: _Optional[int] = ...) -> None: ...

class RevokeSessionResponse(_message.Message):
    __slots__ = ("revision", "nodes")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    revision: int
    nodes: int
    def __init__(self, revision: _Optional[int] = ..., nodes: _Optional[int] = ...) -> None: ...

class AttachRequest(_message.Message):
    __slots__ = ("session", "secret")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    SECRET_FIELD_NUMBER: _ClassVar[int]
    session: int
    secret: bytes
    def __init__(self, session: _Optional[int] = ..., secret: _Optional[bytes] = ...) -> None: ...

class StreamRequest(_message.Message):
    __slots__ = ("operations", "acked_seq", "touch", "calls", "bookmark_on_touch", "polls", "label", "leaving", "outlives_client", "active_requests", "heartbeat_interval_ms", "signals", "with_penalties", "answers_pings")
    OPERATIONS_FIELD_NUMBER: _ClassVar[int]
    ACKED_SEQ_FIELD_NUMBER: _ClassVar[int]
    TOUCH_FIELD_NUMBER: _ClassVar[int]
    CALLS_FIELD_NUMBER: _ClassVar[int]
    BOOKMARK_ON_TOUCH_FIELD_NUMBER: _ClassVar[int]
    POLLS_FIELD_NUMBER: _ClassVar[int]
    LABEL_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    OUTLIVES_CLIENT_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_REQUESTS_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    SIGNALS_FIELD_NUMBER: _ClassVar[int]
    WITH_PENALTIES_FIELD_NUMBER: _ClassVar[int]
    ANSWERS_PINGS_FIELD_NUMBER: _ClassVar[int]
    operations: _containers.RepeatedCompositeFieldContainer[StreamOperation]
    acked_seq: int
    touch: int
    calls: _traffic_pb2.CallReport
    bookmark_on_touch: bool
    polls: _containers.RepeatedCompositeFieldContainer[PollInterval]
    label: str
    leaving: bool
    outlives_client: bool
    active_requests: _traffic_pb2.ActiveRequestReport
    heartbeat_interval_ms: int
    signals: _containers.RepeatedCompositeFieldContainer[InstanceSignal]
    with_penalties: bool
    answers_pings: bool
    def __init__(self, operations: _Optional[_Iterable[_Union[StreamOperation, _Mapping]]] = ..., acked_seq: _Optional[int] = ..., touch: _Optional[int] = ..., calls: _Optional[_Union[_traffic_pb2.CallReport, _Mapping]] = ..., bookmark_on_touch: _Optional[bool] = ..., polls: _Optional[_Iterable[_Union[PollInterval, _Mapping]]] = ..., label: _Optional[str] = ..., leaving: _Optional[bool] = ..., outlives_client: _Optional[bool] = ..., active_requests: _Optional[_Union[_traffic_pb2.ActiveRequestReport, _Mapping]] = ..., heartbeat_interval_ms: _Optional[int] = ..., signals: _Optional[_Iterable[_Union[InstanceSignal, _Mapping]]] = ..., with_penalties: _Optional[bool] = ..., answers_pings: _Optional[bool] = ...) -> None: ...

class InstanceSignal(_message.Message):
    __slots__ = ("service", "id", "kind")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    kind: str
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., kind: _Optional[str] = ...) -> None: ...

class PollInterval(_message.Message):
    __slots__ = ("service", "interval_ms", "ttl_ms", "is_local", "reader", "is_caching")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    IS_LOCAL_FIELD_NUMBER: _ClassVar[int]
    READER_FIELD_NUMBER: _ClassVar[int]
    IS_CACHING_FIELD_NUMBER: _ClassVar[int]
    service: str
    interval_ms: int
    ttl_ms: int
    is_local: bool
    reader: str
    is_caching: bool
    def __init__(self, service: _Optional[str] = ..., interval_ms: _Optional[int] = ..., ttl_ms: _Optional[int] = ..., is_local: _Optional[bool] = ..., reader: _Optional[str] = ..., is_caching: _Optional[bool] = ...) -> None: ...

class StreamOperation(_message.Message):
    __slots__ = ("id", "seq", "timeout_ms", "proposal_timeout_ms", "excludes_upload", "open", "attach", "close", "create", "set", "delete", "transact", "get", "list", "register", "update_instance", "deregister", "services", "instances", "watch", "unwatch", "skip", "get_acl", "set_acl", "history", "get_session", "announce_host", "share", "watch_filter", "watch_instance")
    ID_FIELD_NUMBER: _ClassVar[int]
    SEQ_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    PROPOSAL_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    EXCLUDES_UPLOAD_FIELD_NUMBER: _ClassVar[int]
    OPEN_FIELD_NUMBER: _ClassVar[int]
    ATTACH_FIELD_NUMBER: _ClassVar[int]
    CLOSE_FIELD_NUMBER: _ClassVar[int]
    CREATE_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    DELETE_FIELD_NUMBER: _ClassVar[int]
    TRANSACT_FIELD_NUMBER: _ClassVar[int]
    GET_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    REGISTER_FIELD_NUMBER: _ClassVar[int]
    UPDATE_INSTANCE_FIELD_NUMBER: _ClassVar[int]
    DEREGISTER_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    WATCH_FIELD_NUMBER: _ClassVar[int]
    UNWATCH_FIELD_NUMBER: _ClassVar[int]
    SKIP_FIELD_NUMBER: _ClassVar[int]
    GET_ACL_FIELD_NUMBER: _ClassVar[int]
    SET_ACL_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    GET_SESSION_FIELD_NUMBER: _ClassVar[int]
    ANNOUNCE_HOST_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    WATCH_FILTER_FIELD_NUMBER: _ClassVar[int]
    WATCH_INSTANCE_FIELD_NUMBER: _ClassVar[int]
    id: int
    seq: int
    timeout_ms: int
    proposal_timeout_ms: int
    excludes_upload: bool
    open: OpenSessionRequest
    attach: AttachRequest
    close: CloseSessionRequest
    create: _tree_pb2.CreateRequest
    set: _tree_pb2.SetRequest
    delete: _tree_pb2.DeleteRequest
    transact: _tree_pb2.TransactRequest
    get: _tree_pb2.GetRequest
    list: _tree_pb2.ListRequest
    register: _catalog_pb2.RegisterRequest
    update_instance: _catalog_pb2.UpdateInstanceRequest
    deregister: _catalog_pb2.DeregisterRequest
    services: _catalog_pb2.ServicesRequest
    instances: _catalog_pb2.InstancesRequest
    watch: _tree_pb2.WatchRequest
    unwatch: int
    skip: bool
    get_acl: _tree_pb2.GetAclRequest
    set_acl: _tree_pb2.SetAclRequest
    history: _tree_pb2.HistoryRequest
    get_session: GetSessionRequest
    announce_host: _catalog_pb2.AnnounceHostRequest
    share: StreamShareRequest
    watch_filter: _catalog_pb2.InstanceFilter
    watch_instance: bool
    def __init__(self, id: _Optional[int] = ..., seq: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., proposal_timeout_ms: _Optional[int] = ..., excludes_upload: _Optional[bool] = ..., open: _Optional[_Union[OpenSessionRequest, _Mapping]] = ..., attach: _Optional[_Union[AttachRequest, _Mapping]] = ..., close: _Optional[_Union[CloseSessionRequest, _Mapping]] = ..., create: _Optional[_Union[_tree_pb2.CreateRequest, _Mapping]] = ..., set: _Optional[_Union[_tree_pb2.SetRequest, _Mapping]] = ..., delete: _Optional[_Union[_tree_pb2.DeleteRequest, _Mapping]] = ..., transact: _Optional[_Union[_tree_pb2.TransactRequest, _Mapping]] = ..., get: _Optional[_Union[_tree_pb2.GetRequest, _Mapping]] = ..., list: _Optional[_Union[_tree_pb2.ListRequest, _Mapping]] = ..., register: _Optional[_Union[_catalog_pb2.RegisterRequest, _Mapping]] = ..., update_instance: _Optional[_Union[_catalog_pb2.UpdateInstanceRequest, _Mapping]] = ..., deregister: _Optional[_Union[_catalog_pb2.DeregisterRequest, _Mapping]] = ..., services: _Optional[_Union[_catalog_pb2.ServicesRequest, _Mapping]] = ..., instances: _Optional[_Union[_catalog_pb2.InstancesRequest, _Mapping]] = ..., watch: _Optional[_Union[_tree_pb2.WatchRequest, _Mapping]] = ..., unwatch: _Optional[int] = ..., skip: _Optional[bool] = ..., get_acl: _Optional[_Union[_tree_pb2.GetAclRequest, _Mapping]] = ..., set_acl: _Optional[_Union[_tree_pb2.SetAclRequest, _Mapping]] = ..., history: _Optional[_Union[_tree_pb2.HistoryRequest, _Mapping]] = ..., get_session: _Optional[_Union[GetSessionRequest, _Mapping]] = ..., announce_host: _Optional[_Union[_catalog_pb2.AnnounceHostRequest, _Mapping]] = ..., share: _Optional[_Union[StreamShareRequest, _Mapping]] = ..., watch_filter: _Optional[_Union[_catalog_pb2.InstanceFilter, _Mapping]] = ..., watch_instance: _Optional[bool] = ...) -> None: ...

class StreamShareRequest(_message.Message):
    __slots__ = ("path", "create_revision", "request")
    PATH_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    path: str
    create_revision: int
    request: _coordination_pb2.ShareRequest
    def __init__(self, path: _Optional[str] = ..., create_revision: _Optional[int] = ..., request: _Optional[_Union[_coordination_pb2.ShareRequest, _Mapping]] = ...) -> None: ...

class StreamShareResponse(_message.Message):
    __slots__ = ("path", "create_revision", "response")
    PATH_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_FIELD_NUMBER: _ClassVar[int]
    path: str
    create_revision: int
    response: _coordination_pb2.ShareResponse
    def __init__(self, path: _Optional[str] = ..., create_revision: _Optional[int] = ..., response: _Optional[_Union[_coordination_pb2.ShareResponse, _Mapping]] = ...) -> None: ...

class StreamResponse(_message.Message):
    __slots__ = ("items", "heartbeat", "cluster_epoch")
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[StreamItem]
    heartbeat: _tree_pb2.Heartbeat
    cluster_epoch: str
    def __init__(self, items: _Optional[_Iterable[_Union[StreamItem, _Mapping]]] = ..., heartbeat: _Optional[_Union[_tree_pb2.Heartbeat, _Mapping]] = ..., cluster_epoch: _Optional[str] = ...) -> None: ...

class StreamItem(_message.Message):
    __slots__ = ("response", "watch", "touched", "bookmark", "stale", "live", "ended", "progress", "members", "move_to", "receiving_ms", "share", "penalties", "ping")
    RESPONSE_FIELD_NUMBER: _ClassVar[int]
    WATCH_FIELD_NUMBER: _ClassVar[int]
    TOUCHED_FIELD_NUMBER: _ClassVar[int]
    BOOKMARK_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    LIVE_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    MOVE_TO_FIELD_NUMBER: _ClassVar[int]
    RECEIVING_MS_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    PENALTIES_FIELD_NUMBER: _ClassVar[int]
    PING_FIELD_NUMBER: _ClassVar[int]
    response: OperationResponse
    watch: StreamWatchResponse
    touched: int
    bookmark: int
    stale: _tree_pb2.Stale
    live: int
    ended: SessionEnded
    progress: bool
    members: MemberAddresses
    move_to: str
    receiving_ms: int
    share: StreamShareResponse
    penalties: _catalog_pb2.Penalties
    ping: _traffic_pb2.InstanceName
    def __init__(self, response: _Optional[_Union[OperationResponse, _Mapping]] = ..., watch: _Optional[_Union[StreamWatchResponse, _Mapping]] = ..., touched: _Optional[int] = ..., bookmark: _Optional[int] = ..., stale: _Optional[_Union[_tree_pb2.Stale, _Mapping]] = ..., live: _Optional[int] = ..., ended: _Optional[_Union[SessionEnded, _Mapping]] = ..., progress: _Optional[bool] = ..., members: _Optional[_Union[MemberAddresses, _Mapping]] = ..., move_to: _Optional[str] = ..., receiving_ms: _Optional[int] = ..., share: _Optional[_Union[StreamShareResponse, _Mapping]] = ..., penalties: _Optional[_Union[_catalog_pb2.Penalties, _Mapping]] = ..., ping: _Optional[_Union[_traffic_pb2.InstanceName, _Mapping]] = ...) -> None: ...

class MemberAddresses(_message.Message):
    __slots__ = ("addresses",)
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    addresses: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, addresses: _Optional[_Iterable[str]] = ...) -> None: ...

class SessionEnded(_message.Message):
    __slots__ = ("cause",)
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    cause: str
    def __init__(self, cause: _Optional[str] = ...) -> None: ...

class StreamWatchResponse(_message.Message):
    __slots__ = ("id", "response")
    ID_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_FIELD_NUMBER: _ClassVar[int]
    id: int
    response: _tree_pb2.WatchResponse
    def __init__(self, id: _Optional[int] = ..., response: _Optional[_Union[_tree_pb2.WatchResponse, _Mapping]] = ...) -> None: ...

class OperationResponse(_message.Message):
    __slots__ = ("id", "error", "open", "create", "set", "delete", "transact", "get", "list", "register", "services", "instances", "get_acl", "history", "get_session", "done", "watching")
    ID_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    OPEN_FIELD_NUMBER: _ClassVar[int]
    CREATE_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    DELETE_FIELD_NUMBER: _ClassVar[int]
    TRANSACT_FIELD_NUMBER: _ClassVar[int]
    GET_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    REGISTER_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    GET_ACL_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    GET_SESSION_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    WATCHING_FIELD_NUMBER: _ClassVar[int]
    id: int
    error: _errors_pb2.ErrorDetail
    open: OpenSessionResponse
    create: _tree_pb2.CreateResponse
    set: _tree_pb2.SetResponse
    delete: _tree_pb2.DeleteResponse
    transact: _tree_pb2.TransactResponse
    get: _tree_pb2.GetResponse
    list: _tree_pb2.ListResponse
    register: _catalog_pb2.RegisterResponse
    services: _catalog_pb2.ServicesResponse
    instances: _catalog_pb2.InstancesResponse
    get_acl: _tree_pb2.GetAclResponse
    history: _tree_pb2.HistoryResponse
    get_session: GetSessionResponse
    done: int
    watching: bool
    def __init__(self, id: _Optional[int] = ..., error: _Optional[_Union[_errors_pb2.ErrorDetail, _Mapping]] = ..., open: _Optional[_Union[OpenSessionResponse, _Mapping]] = ..., create: _Optional[_Union[_tree_pb2.CreateResponse, _Mapping]] = ..., set: _Optional[_Union[_tree_pb2.SetResponse, _Mapping]] = ..., delete: _Optional[_Union[_tree_pb2.DeleteResponse, _Mapping]] = ..., transact: _Optional[_Union[_tree_pb2.TransactResponse, _Mapping]] = ..., get: _Optional[_Union[_tree_pb2.GetResponse, _Mapping]] = ..., list: _Optional[_Union[_tree_pb2.ListResponse, _Mapping]] = ..., register: _Optional[_Union[_catalog_pb2.RegisterResponse, _Mapping]] = ..., services: _Optional[_Union[_catalog_pb2.ServicesResponse, _Mapping]] = ..., instances: _Optional[_Union[_catalog_pb2.InstancesResponse, _Mapping]] = ..., get_acl: _Optional[_Union[_tree_pb2.GetAclResponse, _Mapping]] = ..., history: _Optional[_Union[_tree_pb2.HistoryResponse, _Mapping]] = ..., get_session: _Optional[_Union[GetSessionResponse, _Mapping]] = ..., done: _Optional[int] = ..., watching: _Optional[bool] = ...) -> None: ...
