from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class NodeKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NODE_KIND_UNSPECIFIED: _ClassVar[NodeKind]
    NODE_KIND_PERSISTENT: _ClassVar[NodeKind]
    NODE_KIND_EPHEMERAL: _ClassVar[NodeKind]
    NODE_KIND_CONTAINER: _ClassVar[NodeKind]
    NODE_KIND_TTL: _ClassVar[NodeKind]

class Consistency(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CONSISTENCY_UNSPECIFIED: _ClassVar[Consistency]
    CONSISTENCY_LINEARIZABLE: _ClassVar[Consistency]
    CONSISTENCY_SESSION: _ClassVar[Consistency]

class WatchScope(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    WATCH_SCOPE_UNSPECIFIED: _ClassVar[WatchScope]
    WATCH_SCOPE_NODE: _ClassVar[WatchScope]
    WATCH_SCOPE_CHILDREN: _ClassVar[WatchScope]
    WATCH_SCOPE_SUBTREE: _ClassVar[WatchScope]

class EventType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    EVENT_TYPE_UNSPECIFIED: _ClassVar[EventType]
    EVENT_TYPE_CREATED: _ClassVar[EventType]
    EVENT_TYPE_CHANGED: _ClassVar[EventType]
    EVENT_TYPE_DELETED: _ClassVar[EventType]
    EVENT_TYPE_OVERRIDDEN: _ClassVar[EventType]
    EVENT_TYPE_HEALTH_CHANGED: _ClassVar[EventType]
NODE_KIND_UNSPECIFIED: NodeKind
NODE_KIND_PERSISTENT: NodeKind
NODE_KIND_EPHEMERAL: NodeKind
NODE_KIND_CONTAINER: NodeKind
NODE_KIND_TTL: NodeKind
CONSISTENCY_UNSPECIFIED: Consistency
CONSISTENCY_LINEARIZABLE: Consistency
CONSISTENCY_SESSION: Consistency
WATCH_SCOPE_UNSPECIFIED: WatchScope
WATCH_SCOPE_NODE: WatchScope
WATCH_SCOPE_CHILDREN: WatchScope
WATCH_SCOPE_SUBTREE: WatchScope
EVENT_TYPE_UNSPECIFIED: EventType
EVENT_TYPE_CREATED: EventType
EVENT_TYPE_CHANGED: EventType
EVENT_TYPE_DELETED: EventType
EVENT_TYPE_OVERRIDDEN: EventType
EVENT_TYPE_HEALTH_CHANGED: EventType

class Stat(_message.Message):
    __slots__ = ("create_revision", "modify_revision", "children_revision", "create_time", "modify_time", "version", "create_count", "acl_version", "owner", "data_length", "child_count", "kind", "ttl_ms", "ordinal", "sequence", "incarnation")
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    MODIFY_REVISION_FIELD_NUMBER: _ClassVar[int]
    CHILDREN_REVISION_FIELD_NUMBER: _ClassVar[int]
    CREATE_TIME_FIELD_NUMBER: _ClassVar[int]
    MODIFY_TIME_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CREATE_COUNT_FIELD_NUMBER: _ClassVar[int]
    ACL_VERSION_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    DATA_LENGTH_FIELD_NUMBER: _ClassVar[int]
    CHILD_COUNT_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    ORDINAL_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    create_revision: int
    modify_revision: int
    children_revision: int
    create_time: int
    modify_time: int
    version: int
    create_count: int
    acl_version: int
    owner: int
    data_length: int
    child_count: int
    kind: NodeKind
    ttl_ms: int
    ordinal: int
    sequence: int
    incarnation: int
    def __init__(self, create_revision: _Optional[int] = ..., modify_revision: _Optional[int] = ..., children_revision: _Optional[int] = ..., create_time: _Optional[int] = ..., modify_time: _Optional[int] = ..., version: _Optional[int] = ..., create_count: _Optional[int] = ..., acl_version: _Optional[int] = ..., owner: _Optional[int] = ..., data_length: _Optional[int] = ..., child_count: _Optional[int] = ..., kind: _Optional[_Union[NodeKind, str]] = ..., ttl_ms: _Optional[int] = ..., ordinal: _Optional[int] = ..., sequence: _Optional[int] = ..., incarnation: _Optional[int] = ...) -> None: ...

class Node(_message.Message):
    __slots__ = ("path", "data", "stat", "null_data")
    PATH_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    STAT_FIELD_NUMBER: _ClassVar[int]
    NULL_DATA_FIELD_NUMBER: _ClassVar[int]
    path: str
    data: bytes
    stat: Stat
    null_data: bool
    def __init__(self, path: _Optional[str] = ..., data: _Optional[bytes] = ..., stat: _Optional[_Union[Stat, _Mapping]] = ..., null_data: _Optional[bool] = ...) -> None: ...

class AclEntry(_message.Message):
    __slots__ = ("scheme", "id", "permissions")
    SCHEME_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    PERMISSIONS_FIELD_NUMBER: _ClassVar[int]
    scheme: str
    id: str
    permissions: int
    def __init__(self, scheme: _Optional[str] = ..., id: _Optional[str] = ..., permissions: _Optional[int] = ...) -> None: ...

class CreateRequest(_message.Message):
    __slots__ = ("path", "data", "kind", "sequential", "ttl_ms", "acl", "null_data")
    PATH_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    SEQUENTIAL_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    ACL_FIELD_NUMBER: _ClassVar[int]
    NULL_DATA_FIELD_NUMBER: _ClassVar[int]
    path: str
    data: bytes
    kind: NodeKind
    sequential: bool
    ttl_ms: int
    acl: _containers.RepeatedCompositeFieldContainer[AclEntry]
    null_data: bool
    def __init__(self, path: _Optional[str] = ..., data: _Optional[bytes] = ..., kind: _Optional[_Union[NodeKind, str]] = ..., sequential: _Optional[bool] = ..., ttl_ms: _Optional[int] = ..., acl: _Optional[_Iterable[_Union[AclEntry, _Mapping]]] = ..., null_data: _Optional[bool] = ...) -> None: ...

class CreateResponse(_message.Message):
    __slots__ = ("path", "stat", "revision")
    PATH_FIELD_NUMBER: _ClassVar[int]
    STAT_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    path: str
    stat: Stat
    revision: int
    def __init__(self, path: _Optional[str] = ..., stat: _Optional[_Union[Stat, _Mapping]] = ..., revision: _Optional[int] = ...) -> None: ...

class SetRequest(_message.Message):
    __slots__ = ("path", "data", "version", "null_data", "create_as")
    PATH_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NULL_DATA_FIELD_NUMBER: _ClassVar[int]
    CREATE_AS_FIELD_NUMBER: _ClassVar[int]
    path: str
    data: bytes
    version: int
    null_data: bool
    create_as: NodeKind
    def __init__(self, path: _Optional[str] = ..., data: _Optional[bytes] = ..., version: _Optional[int] = ..., null_data: _Optional[bool] = ..., create_as: _Optional[_Union[NodeKind, str]] = ...) -> None: ...

class SetResponse(_message.Message):
    __slots__ = ("stat", "revision", "drain_wait_ms")
    STAT_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DRAIN_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    stat: Stat
    revision: int
    drain_wait_ms: int
    def __init__(self, stat: _Optional[_Union[Stat, _Mapping]] = ..., revision: _Optional[int] = ..., drain_wait_ms: _Optional[int] = ...) -> None: ...

class DeleteRequest(_message.Message):
    __slots__ = ("path", "version", "recursive", "actor", "reason")
    PATH_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    RECURSIVE_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    path: str
    version: int
    recursive: bool
    actor: str
    reason: str
    def __init__(self, path: _Optional[str] = ..., version: _Optional[int] = ..., recursive: _Optional[bool] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class DeleteResponse(_message.Message):
    __slots__ = ("revision", "nodes")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    revision: int
    nodes: int
    def __init__(self, revision: _Optional[int] = ..., nodes: _Optional[int] = ...) -> None: ...

class GetAclRequest(_message.Message):
    __slots__ = ("path", "consistency", "min_revision")
    PATH_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    path: str
    consistency: Consistency
    min_revision: int
    def __init__(self, path: _Optional[str] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., min_revision: _Optional[int] = ...) -> None: ...

class GetAclResponse(_message.Message):
    __slots__ = ("acl", "stat", "revision")
    ACL_FIELD_NUMBER: _ClassVar[int]
    STAT_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    acl: _containers.RepeatedCompositeFieldContainer[AclEntry]
    stat: Stat
    revision: int
    def __init__(self, acl: _Optional[_Iterable[_Union[AclEntry, _Mapping]]] = ..., stat: _Optional[_Union[Stat, _Mapping]] = ..., revision: _Optional[int] = ...) -> None: ...

class SetAclRequest(_message.Message):
    __slots__ = ("path", "acl", "version")
    PATH_FIELD_NUMBER: _ClassVar[int]
    ACL_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    path: str
    acl: _containers.RepeatedCompositeFieldContainer[AclEntry]
    version: int
    def __init__(self, path: _Optional[str] = ..., acl: _Optional[_Iterable[_Union[AclEntry, _Mapping]]] = ..., version: _Optional[int] = ...) -> None: ...

class HistoryRequest(_message.Message):
    __slots__ = ("path", "consistency", "min_revision")
    PATH_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    path: str
    consistency: Consistency
    min_revision: int
    def __init__(self, path: _Optional[str] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., min_revision: _Optional[int] = ...) -> None: ...

class NodeVersion(_message.Message):
    __slots__ = ("revision", "time", "version", "actor", "reason", "data", "acl", "end", "flags")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    ACL_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    FLAGS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    time: int
    version: int
    actor: str
    reason: str
    data: bytes
    acl: _containers.RepeatedCompositeFieldContainer[AclEntry]
    end: Replacement
    flags: str
    def __init__(self, revision: _Optional[int] = ..., time: _Optional[int] = ..., version: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., data: _Optional[bytes] = ..., acl: _Optional[_Iterable[_Union[AclEntry, _Mapping]]] = ..., end: _Optional[_Union[Replacement, _Mapping]] = ..., flags: _Optional[str] = ...) -> None: ...

class Replacement(_message.Message):
    __slots__ = ("revision", "time", "actor", "reason", "deleted")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    revision: int
    time: int
    actor: str
    reason: str
    deleted: bool
    def __init__(self, revision: _Optional[int] = ..., time: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., deleted: _Optional[bool] = ...) -> None: ...

class HistoryResponse(_message.Message):
    __slots__ = ("values", "revision")
    VALUES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    values: _containers.RepeatedCompositeFieldContainer[NodeVersion]
    revision: int
    def __init__(self, values: _Optional[_Iterable[_Union[NodeVersion, _Mapping]]] = ..., revision: _Optional[int] = ...) -> None: ...

class ListDeletedRequest(_message.Message):
    __slots__ = ("path", "consistency", "min_revision", "limit", "after", "delete_revision")
    PATH_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    DELETE_REVISION_FIELD_NUMBER: _ClassVar[int]
    path: str
    consistency: Consistency
    min_revision: int
    limit: int
    after: str
    delete_revision: int
    def __init__(self, path: _Optional[str] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., min_revision: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ..., delete_revision: _Optional[int] = ...) -> None: ...

class DeletedNode(_message.Message):
    __slots__ = ("path", "revision", "data_length", "end")
    PATH_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DATA_LENGTH_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    path: str
    revision: int
    data_length: int
    end: Replacement
    def __init__(self, path: _Optional[str] = ..., revision: _Optional[int] = ..., data_length: _Optional[int] = ..., end: _Optional[_Union[Replacement, _Mapping]] = ...) -> None: ...

class ListDeletedResponse(_message.Message):
    __slots__ = ("nodes", "revision", "next_after")
    NODES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[DeletedNode]
    revision: int
    next_after: str
    def __init__(self, nodes: _Optional[_Iterable[_Union[DeletedNode, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ...) -> None: ...

class PurgeHistoryRequest(_message.Message):
    __slots__ = ("path", "value", "actor", "reason")
    PATH_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    path: str
    value: int
    actor: str
    reason: str
    def __init__(self, path: _Optional[str] = ..., value: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class PurgeHistoryResponse(_message.Message):
    __slots__ = ("revision", "values")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    revision: int
    values: int
    def __init__(self, revision: _Optional[int] = ..., values: _Optional[int] = ...) -> None: ...

class QuotasRequest(_message.Message):
    __slots__ = ("consistency", "min_revision")
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    consistency: Consistency
    min_revision: int
    def __init__(self, consistency: _Optional[_Union[Consistency, str]] = ..., min_revision: _Optional[int] = ...) -> None: ...

class Quota(_message.Message):
    __slots__ = ("path", "max_nodes", "max_bytes", "nodes", "bytes")
    PATH_FIELD_NUMBER: _ClassVar[int]
    MAX_NODES_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    path: str
    max_nodes: int
    max_bytes: int
    nodes: int
    bytes: int
    def __init__(self, path: _Optional[str] = ..., max_nodes: _Optional[int] = ..., max_bytes: _Optional[int] = ..., nodes: _Optional[int] = ..., bytes: _Optional[int] = ...) -> None: ...

class QuotasResponse(_message.Message):
    __slots__ = ("quotas", "revision")
    QUOTAS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    quotas: _containers.RepeatedCompositeFieldContainer[Quota]
    revision: int
    def __init__(self, quotas: _Optional[_Iterable[_Union[Quota, _Mapping]]] = ..., revision: _Optional[int] = ...) -> None: ...

class SetQuotaRequest(_message.Message):
    __slots__ = ("path", "max_nodes", "max_bytes", "actor", "reason")
    PATH_FIELD_NUMBER: _ClassVar[int]
    MAX_NODES_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    path: str
    max_nodes: int
    max_bytes: int
    actor: str
    reason: str
    def __init__(self, path: _Optional[str] = ..., max_nodes: _Optional[int] = ..., max_bytes: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class SetQuotaResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class SetStorageQuotaRequest(_message.Message):
    __slots__ = ("limit_bytes", "actor", "reason")
    LIMIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    limit_bytes: int
    actor: str
    reason: str
    def __init__(self, limit_bytes: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class SetStorageQuotaResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class GetRequest(_message.Message):
    __slots__ = ("path", "consistency", "min_revision", "with_protocol_data")
    PATH_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    WITH_PROTOCOL_DATA_FIELD_NUMBER: _ClassVar[int]
    path: str
    consistency: Consistency
    min_revision: int
    with_protocol_data: bool
    def __init__(self, path: _Optional[str] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., min_revision: _Optional[int] = ..., with_protocol_data: _Optional[bool] = ...) -> None: ...

class GetResponse(_message.Message):
    __slots__ = ("node", "revision", "protocol_data", "override", "health")
    NODE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_DATA_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    node: Node
    revision: int
    protocol_data: ProtocolData
    override: Override
    health: InstanceHealth
    def __init__(self, node: _Optional[_Union[Node, _Mapping]] = ..., revision: _Optional[int] = ..., protocol_data: _Optional[_Union[ProtocolData, _Mapping]] = ..., override: _Optional[_Union[Override, _Mapping]] = ..., health: _Optional[_Union[InstanceHealth, _Mapping]] = ...) -> None: ...

class ProtocolData(_message.Message):
    __slots__ = ("protocol", "json")
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    JSON_FIELD_NUMBER: _ClassVar[int]
    protocol: str
    json: str
    def __init__(self, protocol: _Optional[str] = ..., json: _Optional[str] = ...) -> None: ...

class ListRequest(_message.Message):
    __slots__ = ("path", "consistency", "min_revision", "limit", "after", "with_data", "recursive")
    PATH_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    WITH_DATA_FIELD_NUMBER: _ClassVar[int]
    RECURSIVE_FIELD_NUMBER: _ClassVar[int]
    path: str
    consistency: Consistency
    min_revision: int
    limit: int
    after: str
    with_data: bool
    recursive: bool
    def __init__(self, path: _Optional[str] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., min_revision: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ..., with_data: _Optional[bool] = ..., recursive: _Optional[bool] = ...) -> None: ...

class ListResponse(_message.Message):
    __slots__ = ("nodes", "revision", "next_after")
    NODES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[Node]
    revision: int
    next_after: str
    def __init__(self, nodes: _Optional[_Iterable[_Union[Node, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ...) -> None: ...

class Guard(_message.Message):
    __slots__ = ("path", "exists", "version", "create_revision", "modify_revision", "owner", "data", "children_revision")
    PATH_FIELD_NUMBER: _ClassVar[int]
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    MODIFY_REVISION_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    CHILDREN_REVISION_FIELD_NUMBER: _ClassVar[int]
    path: str
    exists: bool
    version: int
    create_revision: int
    modify_revision: int
    owner: int
    data: bytes
    children_revision: int
    def __init__(self, path: _Optional[str] = ..., exists: _Optional[bool] = ..., version: _Optional[int] = ..., create_revision: _Optional[int] = ..., modify_revision: _Optional[int] = ..., owner: _Optional[int] = ..., data: _Optional[bytes] = ..., children_revision: _Optional[int] = ...) -> None: ...

class AdvanceCountersRequest(_message.Message):
    __slots__ = ("path", "version", "create_count")
    PATH_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CREATE_COUNT_FIELD_NUMBER: _ClassVar[int]
    path: str
    version: int
    create_count: int
    def __init__(self, path: _Optional[str] = ..., version: _Optional[int] = ..., create_count: _Optional[int] = ...) -> None: ...

class SetKeyRequest(_message.Message):
    __slots__ = ("path", "data", "flags")
    PATH_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    FLAGS_FIELD_NUMBER: _ClassVar[int]
    path: str
    data: bytes
    flags: str
    def __init__(self, path: _Optional[str] = ..., data: _Optional[bytes] = ..., flags: _Optional[str] = ...) -> None: ...

class Operation(_message.Message):
    __slots__ = ("create", "set", "delete", "advance_counters", "set_key")
    CREATE_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    DELETE_FIELD_NUMBER: _ClassVar[int]
    ADVANCE_COUNTERS_FIELD_NUMBER: _ClassVar[int]
    SET_KEY_FIELD_NUMBER: _ClassVar[int]
    create: CreateRequest
    set: SetRequest
    delete: DeleteRequest
    advance_counters: AdvanceCountersRequest
    set_key: SetKeyRequest
    def __init__(self, create: _Optional[_Union[CreateRequest, _Mapping]] = ..., set: _Optional[_Union[SetRequest, _Mapping]] = ..., delete: _Optional[_Union[DeleteRequest, _Mapping]] = ..., advance_counters: _Optional[_Union[AdvanceCountersRequest, _Mapping]] = ..., set_key: _Optional[_Union[SetKeyRequest, _Mapping]] = ...) -> None: ...

class TransactRequest(_message.Message):
    __slots__ = ("guards", "operations", "actor", "reason")
    GUARDS_FIELD_NUMBER: _ClassVar[int]
    OPERATIONS_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    guards: _containers.RepeatedCompositeFieldContainer[Guard]
    operations: _containers.RepeatedCompositeFieldContainer[Operation]
    actor: str
    reason: str
    def __init__(self, guards: _Optional[_Iterable[_Union[Guard, _Mapping]]] = ..., operations: _Optional[_Iterable[_Union[Operation, _Mapping]]] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class TransactResponse(_message.Message):
    __slots__ = ("results", "revision")
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[OperationResult]
    revision: int
    def __init__(self, results: _Optional[_Iterable[_Union[OperationResult, _Mapping]]] = ..., revision: _Optional[int] = ...) -> None: ...

class OperationResult(_message.Message):
    __slots__ = ("create", "set", "delete")
    CREATE_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    DELETE_FIELD_NUMBER: _ClassVar[int]
    create: CreateResponse
    set: SetResponse
    delete: DeleteResponse
    def __init__(self, create: _Optional[_Union[CreateResponse, _Mapping]] = ..., set: _Optional[_Union[SetResponse, _Mapping]] = ..., delete: _Optional[_Union[DeleteResponse, _Mapping]] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ("path", "scope", "snapshot", "after_revision", "with_protocol_data", "heartbeat_interval_ms")
    PATH_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    AFTER_REVISION_FIELD_NUMBER: _ClassVar[int]
    WITH_PROTOCOL_DATA_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    path: str
    scope: WatchScope
    snapshot: bool
    after_revision: int
    with_protocol_data: bool
    heartbeat_interval_ms: int
    def __init__(self, path: _Optional[str] = ..., scope: _Optional[_Union[WatchScope, str]] = ..., snapshot: _Optional[bool] = ..., after_revision: _Optional[int] = ..., with_protocol_data: _Optional[bool] = ..., heartbeat_interval_ms: _Optional[int] = ...) -> None: ...

class Event(_message.Message):
    __slots__ = ("type", "node", "cause", "override", "health", "protocol_data")
    TYPE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_DATA_FIELD_NUMBER: _ClassVar[int]
    type: EventType
    node: Node
    cause: str
    override: Override
    health: InstanceHealth
    protocol_data: ProtocolData
    def __init__(self, type: _Optional[_Union[EventType, str]] = ..., node: _Optional[_Union[Node, _Mapping]] = ..., cause: _Optional[str] = ..., override: _Optional[_Union[Override, _Mapping]] = ..., health: _Optional[_Union[InstanceHealth, _Mapping]] = ..., protocol_data: _Optional[_Union[ProtocolData, _Mapping]] = ...) -> None: ...

class Override(_message.Message):
    __slots__ = ("action", "actor", "reason", "until", "revision", "host")
    ACTION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    action: str
    actor: str
    reason: str
    until: int
    revision: int
    host: str
    def __init__(self, action: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., until: _Optional[int] = ..., revision: _Optional[int] = ..., host: _Optional[str] = ...) -> None: ...

class HealthCheck(_message.Message):
    __slots__ = ("id", "kind", "status", "output", "since", "timed_out", "connect_failed", "probers", "pending", "recheck_revision")
    ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    TIMED_OUT_FIELD_NUMBER: _ClassVar[int]
    CONNECT_FAILED_FIELD_NUMBER: _ClassVar[int]
    PROBERS_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    RECHECK_REVISION_FIELD_NUMBER: _ClassVar[int]
    id: str
    kind: str
    status: str
    output: str
    since: int
    timed_out: bool
    connect_failed: bool
    probers: _containers.RepeatedCompositeFieldContainer[Prober]
    pending: bool
    recheck_revision: int
    def __init__(self, id: _Optional[str] = ..., kind: _Optional[str] = ..., status: _Optional[str] = ..., output: _Optional[str] = ..., since: _Optional[int] = ..., timed_out: _Optional[bool] = ..., connect_failed: _Optional[bool] = ..., probers: _Optional[_Iterable[_Union[Prober, _Mapping]]] = ..., pending: _Optional[bool] = ..., recheck_revision: _Optional[int] = ...) -> None: ...

class Prober(_message.Message):
    __slots__ = ("member", "outcome")
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    member: str
    outcome: str
    def __init__(self, member: _Optional[str] = ..., outcome: _Optional[str] = ...) -> None: ...

class Maintenance(_message.Message):
    __slots__ = ("scope", "reason")
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    scope: str
    reason: str
    def __init__(self, scope: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class InstanceHealth(_message.Message):
    __slots__ = ("checks", "maintenance", "revision", "annotations")
    class AnnotationsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CHECKS_FIELD_NUMBER: _ClassVar[int]
    MAINTENANCE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    ANNOTATIONS_FIELD_NUMBER: _ClassVar[int]
    checks: _containers.RepeatedCompositeFieldContainer[HealthCheck]
    maintenance: _containers.RepeatedCompositeFieldContainer[Maintenance]
    revision: int
    annotations: _containers.ScalarMap[str, str]
    def __init__(self, checks: _Optional[_Iterable[_Union[HealthCheck, _Mapping]]] = ..., maintenance: _Optional[_Iterable[_Union[Maintenance, _Mapping]]] = ..., revision: _Optional[int] = ..., annotations: _Optional[_Mapping[str, str]] = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ("snapshot", "events", "bookmark", "stale", "live", "heartbeat", "cluster_epoch")
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    BOOKMARK_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    LIVE_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    snapshot: Snapshot
    events: Events
    bookmark: int
    stale: Stale
    live: int
    heartbeat: Heartbeat
    cluster_epoch: str
    def __init__(self, snapshot: _Optional[_Union[Snapshot, _Mapping]] = ..., events: _Optional[_Union[Events, _Mapping]] = ..., bookmark: _Optional[int] = ..., stale: _Optional[_Union[Stale, _Mapping]] = ..., live: _Optional[int] = ..., heartbeat: _Optional[_Union[Heartbeat, _Mapping]] = ..., cluster_epoch: _Optional[str] = ...) -> None: ...

class Heartbeat(_message.Message):
    __slots__ = ("next_message_bytes",)
    NEXT_MESSAGE_BYTES_FIELD_NUMBER: _ClassVar[int]
    next_message_bytes: int
    def __init__(self, next_message_bytes: _Optional[int] = ...) -> None: ...

class Snapshot(_message.Message):
    __slots__ = ("nodes", "revision", "complete", "resync", "restarted", "epoch_changed", "epoch_age_ms")
    NODES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    RESYNC_FIELD_NUMBER: _ClassVar[int]
    RESTARTED_FIELD_NUMBER: _ClassVar[int]
    EPOCH_CHANGED_FIELD_NUMBER: _ClassVar[int]
    EPOCH_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[SnapshotNode]
    revision: int
    complete: bool
    resync: bool
    restarted: bool
    epoch_changed: bool
    epoch_age_ms: int
    def __init__(self, nodes: _Optional[_Iterable[_Union[SnapshotNode, _Mapping]]] = ..., revision: _Optional[int] = ..., complete: _Optional[bool] = ..., resync: _Optional[bool] = ..., restarted: _Optional[bool] = ..., epoch_changed: _Optional[bool] = ..., epoch_age_ms: _Optional[int] = ...) -> None: ...

class SnapshotNode(_message.Message):
    __slots__ = ("node", "override", "health", "protocol_data")
    NODE_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_DATA_FIELD_NUMBER: _ClassVar[int]
    node: Node
    override: Override
    health: InstanceHealth
    protocol_data: ProtocolData
    def __init__(self, node: _Optional[_Union[Node, _Mapping]] = ..., override: _Optional[_Union[Override, _Mapping]] = ..., health: _Optional[_Union[InstanceHealth, _Mapping]] = ..., protocol_data: _Optional[_Union[ProtocolData, _Mapping]] = ...) -> None: ...

class Events(_message.Message):
    __slots__ = ("revision", "events", "more")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    revision: int
    events: _containers.RepeatedCompositeFieldContainer[Event]
    more: bool
    def __init__(self, revision: _Optional[int] = ..., events: _Optional[_Iterable[_Union[Event, _Mapping]]] = ..., more: _Optional[bool] = ...) -> None: ...

class Stale(_message.Message):
    __slots__ = ("age_ms", "cluster_wide")
    AGE_MS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_WIDE_FIELD_NUMBER: _ClassVar[int]
    age_ms: int
    cluster_wide: bool
    def __init__(self, age_ms: _Optional[int] = ..., cluster_wide: _Optional[bool] = ...) -> None: ...
