from rollcall.v1 import release_pb2 as _release_pb2
from rollcall.v1 import tree_pb2 as _tree_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class InstanceState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    INSTANCE_STATE_UNSPECIFIED: _ClassVar[InstanceState]
    INSTANCE_STATE_STARTING: _ClassVar[InstanceState]
    INSTANCE_STATE_UP: _ClassVar[InstanceState]
    INSTANCE_STATE_DRAINING: _ClassVar[InstanceState]
    INSTANCE_STATE_DOWN: _ClassVar[InstanceState]

class ChangeType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CHANGE_TYPE_UNSPECIFIED: _ClassVar[ChangeType]
    CHANGE_TYPE_JOIN: _ClassVar[ChangeType]
    CHANGE_TYPE_CHANGE: _ClassVar[ChangeType]
    CHANGE_TYPE_LEAVE: _ClassVar[ChangeType]

class RegistrationStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REGISTRATION_STATUS_UNSPECIFIED: _ClassVar[RegistrationStatus]
    REGISTRATION_STATUS_REGISTERED: _ClassVar[RegistrationStatus]
    REGISTRATION_STATUS_REPLACED: _ClassVar[RegistrationStatus]
INSTANCE_STATE_UNSPECIFIED: InstanceState
INSTANCE_STATE_STARTING: InstanceState
INSTANCE_STATE_UP: InstanceState
INSTANCE_STATE_DRAINING: InstanceState
INSTANCE_STATE_DOWN: InstanceState
CHANGE_TYPE_UNSPECIFIED: ChangeType
CHANGE_TYPE_JOIN: ChangeType
CHANGE_TYPE_CHANGE: ChangeType
CHANGE_TYPE_LEAVE: ChangeType
REGISTRATION_STATUS_UNSPECIFIED: RegistrationStatus
REGISTRATION_STATUS_REGISTERED: RegistrationStatus
REGISTRATION_STATUS_REPLACED: RegistrationStatus

class Instance(_message.Message):
    __slots__ = ("service", "id", "address", "port", "protocol", "url", "weight", "zone", "tags", "state", "sequence", "revision", "create_revision", "incarnation", "ports", "base_path", "overridden", "ordinal", "registered_at", "override", "suspect", "checks", "maintenance", "annotations", "host", "region", "reasons")
    class TagsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class PortsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    class AnnotationsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    BASE_PATH_FIELD_NUMBER: _ClassVar[int]
    OVERRIDDEN_FIELD_NUMBER: _ClassVar[int]
    ORDINAL_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_FIELD_NUMBER: _ClassVar[int]
    SUSPECT_FIELD_NUMBER: _ClassVar[int]
    CHECKS_FIELD_NUMBER: _ClassVar[int]
    MAINTENANCE_FIELD_NUMBER: _ClassVar[int]
    ANNOTATIONS_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    REASONS_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    address: str
    port: int
    protocol: str
    url: str
    weight: int
    zone: str
    tags: _containers.ScalarMap[str, str]
    state: InstanceState
    sequence: int
    revision: int
    create_revision: int
    incarnation: int
    ports: _containers.ScalarMap[str, int]
    base_path: str
    overridden: bool
    ordinal: int
    registered_at: int
    override: _tree_pb2.Override
    suspect: bool
    checks: _containers.RepeatedCompositeFieldContainer[_tree_pb2.HealthCheck]
    maintenance: _containers.RepeatedCompositeFieldContainer[_tree_pb2.Maintenance]
    annotations: _containers.ScalarMap[str, str]
    host: str
    region: str
    reasons: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., address: _Optional[str] = ..., port: _Optional[int] = ..., protocol: _Optional[str] = ..., url: _Optional[str] = ..., weight: _Optional[int] = ..., zone: _Optional[str] = ..., tags: _Optional[_Mapping[str, str]] = ..., state: _Optional[_Union[InstanceState, str]] = ..., sequence: _Optional[int] = ..., revision: _Optional[int] = ..., create_revision: _Optional[int] = ..., incarnation: _Optional[int] = ..., ports: _Optional[_Mapping[str, int]] = ..., base_path: _Optional[str] = ..., overridden: _Optional[bool] = ..., ordinal: _Optional[int] = ..., registered_at: _Optional[int] = ..., override: _Optional[_Union[_tree_pb2.Override, _Mapping]] = ..., suspect: _Optional[bool] = ..., checks: _Optional[_Iterable[_Union[_tree_pb2.HealthCheck, _Mapping]]] = ..., maintenance: _Optional[_Iterable[_Union[_tree_pb2.Maintenance, _Mapping]]] = ..., annotations: _Optional[_Mapping[str, str]] = ..., host: _Optional[str] = ..., region: _Optional[str] = ..., reasons: _Optional[_Iterable[str]] = ...) -> None: ...

class CheckReport(_message.Message):
    __slots__ = ("id", "kind", "status", "output", "timed_out", "connect_failed", "recheck_revision")
    ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_FIELD_NUMBER: _ClassVar[int]
    TIMED_OUT_FIELD_NUMBER: _ClassVar[int]
    CONNECT_FAILED_FIELD_NUMBER: _ClassVar[int]
    RECHECK_REVISION_FIELD_NUMBER: _ClassVar[int]
    id: str
    kind: str
    status: str
    output: str
    timed_out: bool
    connect_failed: bool
    recheck_revision: int
    def __init__(self, id: _Optional[str] = ..., kind: _Optional[str] = ..., status: _Optional[str] = ..., output: _Optional[str] = ..., timed_out: _Optional[bool] = ..., connect_failed: _Optional[bool] = ..., recheck_revision: _Optional[int] = ...) -> None: ...

class ServiceSettings(_message.Message):
    __slots__ = ("policy", "minimum_healthy", "fields", "version", "revision")
    class FieldsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    POLICY_FIELD_NUMBER: _ClassVar[int]
    MINIMUM_HEALTHY_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    policy: str
    minimum_healthy: int
    fields: _containers.ScalarMap[str, str]
    version: int
    revision: int
    def __init__(self, policy: _Optional[str] = ..., minimum_healthy: _Optional[int] = ..., fields: _Optional[_Mapping[str, str]] = ..., version: _Optional[int] = ..., revision: _Optional[int] = ...) -> None: ...

class GetServiceRequest(_message.Message):
    __slots__ = ("service", "consistency", "min_revision")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    service: str
    consistency: _tree_pb2.Consistency
    min_revision: int
    def __init__(self, service: _Optional[str] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ...) -> None: ...

class GetServiceResponse(_message.Message):
    __slots__ = ("service", "exists", "settings", "instances", "subscribers", "revision", "drain_wait_ms", "release", "drain_wait_cause")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBERS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DRAIN_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    DRAIN_WAIT_CAUSE_FIELD_NUMBER: _ClassVar[int]
    service: str
    exists: bool
    settings: ServiceSettings
    instances: int
    subscribers: int
    revision: int
    drain_wait_ms: int
    release: _release_pb2.Release
    drain_wait_cause: str
    def __init__(self, service: _Optional[str] = ..., exists: _Optional[bool] = ..., settings: _Optional[_Union[ServiceSettings, _Mapping]] = ..., instances: _Optional[int] = ..., subscribers: _Optional[int] = ..., revision: _Optional[int] = ..., drain_wait_ms: _Optional[int] = ..., release: _Optional[_Union[_release_pb2.Release, _Mapping]] = ..., drain_wait_cause: _Optional[str] = ...) -> None: ...

class SetServiceRequest(_message.Message):
    __slots__ = ("service", "settings", "version", "actor", "reason")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    service: str
    settings: ServiceSettings
    version: int
    actor: str
    reason: str
    def __init__(self, service: _Optional[str] = ..., settings: _Optional[_Union[ServiceSettings, _Mapping]] = ..., version: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class SetServiceResponse(_message.Message):
    __slots__ = ("settings", "revision")
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    settings: ServiceSettings
    revision: int
    def __init__(self, settings: _Optional[_Union[ServiceSettings, _Mapping]] = ..., revision: _Optional[int] = ...) -> None: ...

class SetOverrideRequest(_message.Message):
    __slots__ = ("service", "id", "action", "actor", "reason", "until", "force", "override_revision")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_REVISION_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    action: str
    actor: str
    reason: str
    until: int
    force: bool
    override_revision: int
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., action: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., until: _Optional[int] = ..., force: _Optional[bool] = ..., override_revision: _Optional[int] = ...) -> None: ...

class SetOverrideResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class RemoveOverrideRequest(_message.Message):
    __slots__ = ("service", "id", "actor", "reason", "override_revision")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_REVISION_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    actor: str
    reason: str
    override_revision: int
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., override_revision: _Optional[int] = ...) -> None: ...

class RemoveOverrideResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class OverridesRequest(_message.Message):
    __slots__ = ("service", "consistency", "min_revision", "limit", "after")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    service: str
    consistency: _tree_pb2.Consistency
    min_revision: int
    limit: int
    after: str
    def __init__(self, service: _Optional[str] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ...) -> None: ...

class OverrideOf(_message.Message):
    __slots__ = ("service", "id", "override")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    override: _tree_pb2.Override
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., override: _Optional[_Union[_tree_pb2.Override, _Mapping]] = ...) -> None: ...

class OverridesResponse(_message.Message):
    __slots__ = ("overrides", "revision", "next_after")
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    overrides: _containers.RepeatedCompositeFieldContainer[OverrideOf]
    revision: int
    next_after: str
    def __init__(self, overrides: _Optional[_Iterable[_Union[OverrideOf, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ...) -> None: ...

class AnnounceHostRequest(_message.Message):
    __slots__ = ("host", "address", "problems", "refusals", "agent_id")
    HOST_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    AGENT_ID_FIELD_NUMBER: _ClassVar[int]
    host: str
    address: str
    problems: _containers.RepeatedScalarFieldContainer[str]
    refusals: _containers.RepeatedCompositeFieldContainer[RefusedRegistration]
    agent_id: str
    def __init__(self, host: _Optional[str] = ..., address: _Optional[str] = ..., problems: _Optional[_Iterable[str]] = ..., refusals: _Optional[_Iterable[_Union[RefusedRegistration, _Mapping]]] = ..., agent_id: _Optional[str] = ...) -> None: ...

class RefusedRegistration(_message.Message):
    __slots__ = ("service", "code")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    CODE_FIELD_NUMBER: _ClassVar[int]
    service: str
    code: str
    def __init__(self, service: _Optional[str] = ..., code: _Optional[str] = ...) -> None: ...

class Host(_message.Message):
    __slots__ = ("name", "agents", "drain", "instances")
    NAME_FIELD_NUMBER: _ClassVar[int]
    AGENTS_FIELD_NUMBER: _ClassVar[int]
    DRAIN_FIELD_NUMBER: _ClassVar[int]
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    name: str
    agents: _containers.RepeatedCompositeFieldContainer[HostAgent]
    drain: HostDrain
    instances: _containers.RepeatedCompositeFieldContainer[Instance]
    def __init__(self, name: _Optional[str] = ..., agents: _Optional[_Iterable[_Union[HostAgent, _Mapping]]] = ..., drain: _Optional[_Union[HostDrain, _Mapping]] = ..., instances: _Optional[_Iterable[_Union[Instance, _Mapping]]] = ...) -> None: ...

class HostAgent(_message.Message):
    __slots__ = ("address", "is_up", "since", "problems", "refusals")
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    IS_UP_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    address: str
    is_up: bool
    since: int
    problems: _containers.RepeatedScalarFieldContainer[str]
    refusals: _containers.RepeatedCompositeFieldContainer[RefusedRegistration]
    def __init__(self, address: _Optional[str] = ..., is_up: _Optional[bool] = ..., since: _Optional[int] = ..., problems: _Optional[_Iterable[str]] = ..., refusals: _Optional[_Iterable[_Union[RefusedRegistration, _Mapping]]] = ...) -> None: ...

class HostDrain(_message.Message):
    __slots__ = ("actor", "reason", "until", "revision", "services")
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    actor: str
    reason: str
    until: int
    revision: int
    services: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, actor: _Optional[str] = ..., reason: _Optional[str] = ..., until: _Optional[int] = ..., revision: _Optional[int] = ..., services: _Optional[_Iterable[str]] = ...) -> None: ...

class HostsRequest(_message.Message):
    __slots__ = ("host", "consistency", "min_revision", "limit", "after", "refused_service", "records_only")
    HOST_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    REFUSED_SERVICE_FIELD_NUMBER: _ClassVar[int]
    RECORDS_ONLY_FIELD_NUMBER: _ClassVar[int]
    host: str
    consistency: _tree_pb2.Consistency
    min_revision: int
    limit: int
    after: str
    refused_service: str
    records_only: bool
    def __init__(self, host: _Optional[str] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ..., refused_service: _Optional[str] = ..., records_only: _Optional[bool] = ...) -> None: ...

class HostsResponse(_message.Message):
    __slots__ = ("hosts", "revision", "next_after")
    HOSTS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    hosts: _containers.RepeatedCompositeFieldContainer[Host]
    revision: int
    next_after: str
    def __init__(self, hosts: _Optional[_Iterable[_Union[Host, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ...) -> None: ...

class DrainHostRequest(_message.Message):
    __slots__ = ("host", "actor", "reason", "until", "force", "override_revision")
    HOST_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_REVISION_FIELD_NUMBER: _ClassVar[int]
    host: str
    actor: str
    reason: str
    until: int
    force: bool
    override_revision: int
    def __init__(self, host: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., until: _Optional[int] = ..., force: _Optional[bool] = ..., override_revision: _Optional[int] = ...) -> None: ...

class DrainHostResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class UndrainHostRequest(_message.Message):
    __slots__ = ("host", "actor", "reason", "override_revision")
    HOST_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_REVISION_FIELD_NUMBER: _ClassVar[int]
    host: str
    actor: str
    reason: str
    override_revision: int
    def __init__(self, host: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., override_revision: _Optional[int] = ...) -> None: ...

class UndrainHostResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class RemoveHostRequest(_message.Message):
    __slots__ = ("host", "actor", "reason", "override_revision")
    HOST_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    OVERRIDE_REVISION_FIELD_NUMBER: _ClassVar[int]
    host: str
    actor: str
    reason: str
    override_revision: int
    def __init__(self, host: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., override_revision: _Optional[int] = ...) -> None: ...

class RemoveHostResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class PreviewDrainRequest(_message.Message):
    __slots__ = ("host", "service", "ids", "consistency", "min_revision")
    HOST_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    host: str
    service: str
    ids: _containers.RepeatedScalarFieldContainer[str]
    consistency: _tree_pb2.Consistency
    min_revision: int
    def __init__(self, host: _Optional[str] = ..., service: _Optional[str] = ..., ids: _Optional[_Iterable[str]] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ...) -> None: ...

class DrainImpact(_message.Message):
    __slots__ = ("service", "up", "remaining", "warning", "without_traffic")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    UP_FIELD_NUMBER: _ClassVar[int]
    REMAINING_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    service: str
    up: int
    remaining: int
    warning: str
    without_traffic: int
    def __init__(self, service: _Optional[str] = ..., up: _Optional[int] = ..., remaining: _Optional[int] = ..., warning: _Optional[str] = ..., without_traffic: _Optional[int] = ...) -> None: ...

class PreviewDrainResponse(_message.Message):
    __slots__ = ("host", "impacts", "revision")
    HOST_FIELD_NUMBER: _ClassVar[int]
    IMPACTS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    host: str
    impacts: _containers.RepeatedCompositeFieldContainer[DrainImpact]
    revision: int
    def __init__(self, host: _Optional[str] = ..., impacts: _Optional[_Iterable[_Union[DrainImpact, _Mapping]]] = ..., revision: _Optional[int] = ...) -> None: ...

class DeparturesRequest(_message.Message):
    __slots__ = ("service", "id", "consistency", "min_revision")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    consistency: _tree_pb2.Consistency
    min_revision: int
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ...) -> None: ...

class Departure(_message.Message):
    __slots__ = ("service", "id", "revision", "time", "reason", "address", "port", "sequence", "create_revision", "incarnation", "session", "session_timeout_ms", "grace_ms", "member", "actor", "actor_reason", "host")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    CREATE_REVISION_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    SESSION_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    GRACE_MS_FIELD_NUMBER: _ClassVar[int]
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    ACTOR_REASON_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    revision: int
    time: int
    reason: str
    address: str
    port: int
    sequence: int
    create_revision: int
    incarnation: int
    session: int
    session_timeout_ms: int
    grace_ms: int
    member: str
    actor: str
    actor_reason: str
    host: str
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., revision: _Optional[int] = ..., time: _Optional[int] = ..., reason: _Optional[str] = ..., address: _Optional[str] = ..., port: _Optional[int] = ..., sequence: _Optional[int] = ..., create_revision: _Optional[int] = ..., incarnation: _Optional[int] = ..., session: _Optional[int] = ..., session_timeout_ms: _Optional[int] = ..., grace_ms: _Optional[int] = ..., member: _Optional[str] = ..., actor: _Optional[str] = ..., actor_reason: _Optional[str] = ..., host: _Optional[str] = ...) -> None: ...

class DeparturesResponse(_message.Message):
    __slots__ = ("departures", "revision")
    DEPARTURES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    departures: _containers.RepeatedCompositeFieldContainer[Departure]
    revision: int
    def __init__(self, departures: _Optional[_Iterable[_Union[Departure, _Mapping]]] = ..., revision: _Optional[int] = ...) -> None: ...

class ServicesRequest(_message.Message):
    __slots__ = ("consistency", "min_revision", "limit", "after")
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    consistency: _tree_pb2.Consistency
    min_revision: int
    limit: int
    after: str
    def __init__(self, consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ...) -> None: ...

class ServiceSummary(_message.Message):
    __slots__ = ("service", "instances", "expected", "up", "starting", "draining", "down", "suspect", "missing", "since", "health", "reason", "lost", "failed_share", "rollout", "versions", "cut_off_reader")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_FIELD_NUMBER: _ClassVar[int]
    UP_FIELD_NUMBER: _ClassVar[int]
    STARTING_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    DOWN_FIELD_NUMBER: _ClassVar[int]
    SUSPECT_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    FAILED_SHARE_FIELD_NUMBER: _ClassVar[int]
    ROLLOUT_FIELD_NUMBER: _ClassVar[int]
    VERSIONS_FIELD_NUMBER: _ClassVar[int]
    CUT_OFF_READER_FIELD_NUMBER: _ClassVar[int]
    service: str
    instances: int
    expected: int
    up: int
    starting: int
    draining: int
    down: int
    suspect: int
    missing: int
    since: int
    health: str
    reason: str
    lost: int
    failed_share: float
    rollout: RolloutSummary
    versions: VersionSummary
    cut_off_reader: CutOffReader
    def __init__(self, service: _Optional[str] = ..., instances: _Optional[int] = ..., expected: _Optional[int] = ..., up: _Optional[int] = ..., starting: _Optional[int] = ..., draining: _Optional[int] = ..., down: _Optional[int] = ..., suspect: _Optional[int] = ..., missing: _Optional[int] = ..., since: _Optional[int] = ..., health: _Optional[str] = ..., reason: _Optional[str] = ..., lost: _Optional[int] = ..., failed_share: _Optional[float] = ..., rollout: _Optional[_Union[RolloutSummary, _Mapping]] = ..., versions: _Optional[_Union[VersionSummary, _Mapping]] = ..., cut_off_reader: _Optional[_Union[CutOffReader, _Mapping]] = ...) -> None: ...

class CutOffReader(_message.Message):
    __slots__ = ("reader", "lag_ms", "drain_wait_ms")
    READER_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    DRAIN_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    reader: str
    lag_ms: int
    drain_wait_ms: int
    def __init__(self, reader: _Optional[str] = ..., lag_ms: _Optional[int] = ..., drain_wait_ms: _Optional[int] = ...) -> None: ...

class VersionSummary(_message.Message):
    __slots__ = ("idle", "requires_rollout", "unapproved", "split")
    IDLE_FIELD_NUMBER: _ClassVar[int]
    REQUIRES_ROLLOUT_FIELD_NUMBER: _ClassVar[int]
    UNAPPROVED_FIELD_NUMBER: _ClassVar[int]
    SPLIT_FIELD_NUMBER: _ClassVar[int]
    idle: int
    requires_rollout: bool
    unapproved: _containers.RepeatedScalarFieldContainer[str]
    split: SplitSummary
    def __init__(self, idle: _Optional[int] = ..., requires_rollout: _Optional[bool] = ..., unapproved: _Optional[_Iterable[str]] = ..., split: _Optional[_Union[SplitSummary, _Mapping]] = ...) -> None: ...

class SplitSummary(_message.Message):
    __slots__ = ("version", "weight", "share", "rollout_state")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    ROLLOUT_STATE_FIELD_NUMBER: _ClassVar[int]
    version: str
    weight: float
    share: float
    rollout_state: str
    def __init__(self, version: _Optional[str] = ..., weight: _Optional[float] = ..., share: _Optional[float] = ..., rollout_state: _Optional[str] = ...) -> None: ...

class RolloutSummary(_message.Message):
    __slots__ = ("version", "weight", "phase", "reason")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    version: str
    weight: float
    phase: str
    reason: str
    def __init__(self, version: _Optional[str] = ..., weight: _Optional[float] = ..., phase: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class ServicesResponse(_message.Message):
    __slots__ = ("services", "revision", "next_after")
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    services: _containers.RepeatedCompositeFieldContainer[ServiceSummary]
    revision: int
    next_after: str
    def __init__(self, services: _Optional[_Iterable[_Union[ServiceSummary, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ...) -> None: ...

class InstanceFilter(_message.Message):
    __slots__ = ("tags", "zone", "states", "region")
    class TagsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    TAGS_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    STATES_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    tags: _containers.ScalarMap[str, str]
    zone: str
    states: _containers.RepeatedScalarFieldContainer[InstanceState]
    region: str
    def __init__(self, tags: _Optional[_Mapping[str, str]] = ..., zone: _Optional[str] = ..., states: _Optional[_Iterable[_Union[InstanceState, str]]] = ..., region: _Optional[str] = ...) -> None: ...

class InstancesRequest(_message.Message):
    __slots__ = ("service", "consistency", "min_revision", "filter", "limit", "after", "applies_splits", "inspect_only")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    APPLIES_SPLITS_FIELD_NUMBER: _ClassVar[int]
    INSPECT_ONLY_FIELD_NUMBER: _ClassVar[int]
    service: str
    consistency: _tree_pb2.Consistency
    min_revision: int
    filter: InstanceFilter
    limit: int
    after: str
    applies_splits: bool
    inspect_only: bool
    def __init__(self, service: _Optional[str] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ..., filter: _Optional[_Union[InstanceFilter, _Mapping]] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ..., applies_splits: _Optional[bool] = ..., inspect_only: _Optional[bool] = ...) -> None: ...

class InstancesResponse(_message.Message):
    __slots__ = ("instances", "revision", "next_after")
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    instances: _containers.RepeatedCompositeFieldContainer[Instance]
    revision: int
    next_after: str
    def __init__(self, instances: _Optional[_Iterable[_Union[Instance, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ...) -> None: ...

class SubscribeRequest(_message.Message):
    __slots__ = ("service", "filter", "after_revision", "applies_splits", "heartbeat_interval_ms", "with_split_routing", "with_penalties")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    AFTER_REVISION_FIELD_NUMBER: _ClassVar[int]
    APPLIES_SPLITS_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    WITH_SPLIT_ROUTING_FIELD_NUMBER: _ClassVar[int]
    WITH_PENALTIES_FIELD_NUMBER: _ClassVar[int]
    service: str
    filter: InstanceFilter
    after_revision: int
    applies_splits: bool
    heartbeat_interval_ms: int
    with_split_routing: bool
    with_penalties: bool
    def __init__(self, service: _Optional[str] = ..., filter: _Optional[_Union[InstanceFilter, _Mapping]] = ..., after_revision: _Optional[int] = ..., applies_splits: _Optional[bool] = ..., heartbeat_interval_ms: _Optional[int] = ..., with_split_routing: _Optional[bool] = ..., with_penalties: _Optional[bool] = ...) -> None: ...

class SplitRouting(_message.Message):
    __slots__ = ("tag", "new_version", "old_versions", "stage", "pins_keys", "hash_seed", "hash_threshold")
    TAG_FIELD_NUMBER: _ClassVar[int]
    NEW_VERSION_FIELD_NUMBER: _ClassVar[int]
    OLD_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    STAGE_FIELD_NUMBER: _ClassVar[int]
    PINS_KEYS_FIELD_NUMBER: _ClassVar[int]
    HASH_SEED_FIELD_NUMBER: _ClassVar[int]
    HASH_THRESHOLD_FIELD_NUMBER: _ClassVar[int]
    tag: str
    new_version: str
    old_versions: _containers.RepeatedScalarFieldContainer[str]
    stage: str
    pins_keys: bool
    hash_seed: int
    hash_threshold: int
    def __init__(self, tag: _Optional[str] = ..., new_version: _Optional[str] = ..., old_versions: _Optional[_Iterable[str]] = ..., stage: _Optional[str] = ..., pins_keys: _Optional[bool] = ..., hash_seed: _Optional[int] = ..., hash_threshold: _Optional[int] = ...) -> None: ...

class SubscribeResponse(_message.Message):
    __slots__ = ("snapshot", "changes", "bookmark", "stale", "live", "settings", "split_routing", "penalties", "release", "heartbeat", "cluster_epoch")
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    BOOKMARK_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    LIVE_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    SPLIT_ROUTING_FIELD_NUMBER: _ClassVar[int]
    PENALTIES_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    snapshot: InstanceSnapshot
    changes: InstanceChanges
    bookmark: int
    stale: _tree_pb2.Stale
    live: int
    settings: ServiceSettings
    split_routing: SplitRouting
    penalties: Penalties
    release: _release_pb2.Release
    heartbeat: _tree_pb2.Heartbeat
    cluster_epoch: str
    def __init__(self, snapshot: _Optional[_Union[InstanceSnapshot, _Mapping]] = ..., changes: _Optional[_Union[InstanceChanges, _Mapping]] = ..., bookmark: _Optional[int] = ..., stale: _Optional[_Union[_tree_pb2.Stale, _Mapping]] = ..., live: _Optional[int] = ..., settings: _Optional[_Union[ServiceSettings, _Mapping]] = ..., split_routing: _Optional[_Union[SplitRouting, _Mapping]] = ..., penalties: _Optional[_Union[Penalties, _Mapping]] = ..., release: _Optional[_Union[_release_pb2.Release, _Mapping]] = ..., heartbeat: _Optional[_Union[_tree_pb2.Heartbeat, _Mapping]] = ..., cluster_epoch: _Optional[str] = ...) -> None: ...

class InstanceSnapshot(_message.Message):
    __slots__ = ("instances", "revision", "resync", "more", "epoch_changed", "epoch_age_ms", "keep_previous_ms")
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    RESYNC_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_CHANGED_FIELD_NUMBER: _ClassVar[int]
    EPOCH_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    KEEP_PREVIOUS_MS_FIELD_NUMBER: _ClassVar[int]
    instances: _containers.RepeatedCompositeFieldContainer[Instance]
    revision: int
    resync: bool
    more: bool
    epoch_changed: bool
    epoch_age_ms: int
    keep_previous_ms: int
    def __init__(self, instances: _Optional[_Iterable[_Union[Instance, _Mapping]]] = ..., revision: _Optional[int] = ..., resync: _Optional[bool] = ..., more: _Optional[bool] = ..., epoch_changed: _Optional[bool] = ..., epoch_age_ms: _Optional[int] = ..., keep_previous_ms: _Optional[int] = ...) -> None: ...

class InstanceChange(_message.Message):
    __slots__ = ("type", "instance", "reason")
    TYPE_FIELD_NUMBER: _ClassVar[int]
    INSTANCE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    type: ChangeType
    instance: Instance
    reason: str
    def __init__(self, type: _Optional[_Union[ChangeType, str]] = ..., instance: _Optional[_Union[Instance, _Mapping]] = ..., reason: _Optional[str] = ...) -> None: ...

class InstanceChanges(_message.Message):
    __slots__ = ("revision", "changes", "more", "coalesced")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    COALESCED_FIELD_NUMBER: _ClassVar[int]
    revision: int
    changes: _containers.RepeatedCompositeFieldContainer[InstanceChange]
    more: bool
    coalesced: bool
    def __init__(self, revision: _Optional[int] = ..., changes: _Optional[_Iterable[_Union[InstanceChange, _Mapping]]] = ..., more: _Optional[bool] = ..., coalesced: _Optional[bool] = ...) -> None: ...

class RegisterRequest(_message.Message):
    __slots__ = ("service", "id", "address", "port", "protocol", "weight", "zone", "tags", "state", "ports", "base_path", "takeover", "static", "session", "secret", "registered_at", "checks", "maintenance", "is_host_maintenance", "host", "protocol_data", "if_free", "unless_live", "curator_fields")
    class TagsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class PortsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    BASE_PATH_FIELD_NUMBER: _ClassVar[int]
    TAKEOVER_FIELD_NUMBER: _ClassVar[int]
    STATIC_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    SECRET_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_FIELD_NUMBER: _ClassVar[int]
    CHECKS_FIELD_NUMBER: _ClassVar[int]
    MAINTENANCE_FIELD_NUMBER: _ClassVar[int]
    IS_HOST_MAINTENANCE_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_DATA_FIELD_NUMBER: _ClassVar[int]
    IF_FREE_FIELD_NUMBER: _ClassVar[int]
    UNLESS_LIVE_FIELD_NUMBER: _ClassVar[int]
    CURATOR_FIELDS_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    address: str
    port: int
    protocol: str
    weight: int
    zone: str
    tags: _containers.ScalarMap[str, str]
    state: InstanceState
    ports: _containers.ScalarMap[str, int]
    base_path: str
    takeover: bool
    static: bool
    session: int
    secret: bytes
    registered_at: int
    checks: _containers.RepeatedCompositeFieldContainer[CheckReport]
    maintenance: str
    is_host_maintenance: bool
    host: str
    protocol_data: _tree_pb2.ProtocolData
    if_free: bool
    unless_live: bool
    curator_fields: str
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., address: _Optional[str] = ..., port: _Optional[int] = ..., protocol: _Optional[str] = ..., weight: _Optional[int] = ..., zone: _Optional[str] = ..., tags: _Optional[_Mapping[str, str]] = ..., state: _Optional[_Union[InstanceState, str]] = ..., ports: _Optional[_Mapping[str, int]] = ..., base_path: _Optional[str] = ..., takeover: _Optional[bool] = ..., static: _Optional[bool] = ..., session: _Optional[int] = ..., secret: _Optional[bytes] = ..., registered_at: _Optional[int] = ..., checks: _Optional[_Iterable[_Union[CheckReport, _Mapping]]] = ..., maintenance: _Optional[str] = ..., is_host_maintenance: _Optional[bool] = ..., host: _Optional[str] = ..., protocol_data: _Optional[_Union[_tree_pb2.ProtocolData, _Mapping]] = ..., if_free: _Optional[bool] = ..., unless_live: _Optional[bool] = ..., curator_fields: _Optional[str] = ...) -> None: ...

class RegisterResponse(_message.Message):
    __slots__ = ("instance", "revision", "took_over")
    INSTANCE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TOOK_OVER_FIELD_NUMBER: _ClassVar[int]
    instance: Instance
    revision: int
    took_over: bool
    def __init__(self, instance: _Optional[_Union[Instance, _Mapping]] = ..., revision: _Optional[int] = ..., took_over: _Optional[bool] = ...) -> None: ...

class UpdateInstanceRequest(_message.Message):
    __slots__ = ("instance", "incarnation", "revision")
    INSTANCE_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    instance: RegisterRequest
    incarnation: int
    revision: int
    def __init__(self, instance: _Optional[_Union[RegisterRequest, _Mapping]] = ..., incarnation: _Optional[int] = ..., revision: _Optional[int] = ...) -> None: ...

class DeregisterRequest(_message.Message):
    __slots__ = ("service", "id", "incarnation", "actor", "reason")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    incarnation: int
    actor: str
    reason: str
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., incarnation: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class DeregisterResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class SuspectsRequest(_message.Message):
    __slots__ = ("service", "consistency", "min_revision", "limit", "after")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    service: str
    consistency: _tree_pb2.Consistency
    min_revision: int
    limit: int
    after: str
    def __init__(self, service: _Optional[str] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ...) -> None: ...

class Suspect(_message.Message):
    __slots__ = ("instance", "source", "served", "timed_out_at", "timeout_ms", "expires_at")
    INSTANCE_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    SERVED_FIELD_NUMBER: _ClassVar[int]
    TIMED_OUT_AT_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    instance: Instance
    source: str
    served: bool
    timed_out_at: int
    timeout_ms: int
    expires_at: int
    def __init__(self, instance: _Optional[_Union[Instance, _Mapping]] = ..., source: _Optional[str] = ..., served: _Optional[bool] = ..., timed_out_at: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., expires_at: _Optional[int] = ...) -> None: ...

class SuspectsResponse(_message.Message):
    __slots__ = ("suspects", "revision", "next_after")
    SUSPECTS_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    suspects: _containers.RepeatedCompositeFieldContainer[Suspect]
    revision: int
    next_after: str
    def __init__(self, suspects: _Optional[_Iterable[_Union[Suspect, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ...) -> None: ...

class ExplainTrafficRequest(_message.Message):
    __slots__ = ("service", "consistency", "min_revision", "limit", "after", "id")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    service: str
    consistency: _tree_pb2.Consistency
    min_revision: int
    limit: int
    after: str
    id: str
    def __init__(self, service: _Optional[str] = ..., consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ..., id: _Optional[str] = ...) -> None: ...

class InstanceExplanation(_message.Message):
    __slots__ = ("id", "receives_traffic", "reasons", "explanation", "hints", "penalty")
    ID_FIELD_NUMBER: _ClassVar[int]
    RECEIVES_TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    REASONS_FIELD_NUMBER: _ClassVar[int]
    EXPLANATION_FIELD_NUMBER: _ClassVar[int]
    HINTS_FIELD_NUMBER: _ClassVar[int]
    PENALTY_FIELD_NUMBER: _ClassVar[int]
    id: str
    receives_traffic: bool
    reasons: _containers.RepeatedScalarFieldContainer[str]
    explanation: str
    hints: _containers.RepeatedScalarFieldContainer[str]
    penalty: str
    def __init__(self, id: _Optional[str] = ..., receives_traffic: _Optional[bool] = ..., reasons: _Optional[_Iterable[str]] = ..., explanation: _Optional[str] = ..., hints: _Optional[_Iterable[str]] = ..., penalty: _Optional[str] = ...) -> None: ...

class ExplainTrafficResponse(_message.Message):
    __slots__ = ("instances", "revision", "next_after")
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    instances: _containers.RepeatedCompositeFieldContainer[InstanceExplanation]
    revision: int
    next_after: str
    def __init__(self, instances: _Optional[_Iterable[_Union[InstanceExplanation, _Mapping]]] = ..., revision: _Optional[int] = ..., next_after: _Optional[str] = ...) -> None: ...

class DropSuspectsRequest(_message.Message):
    __slots__ = ("service", "actor", "reason")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    service: str
    actor: str
    reason: str
    def __init__(self, service: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class DropSuspectsResponse(_message.Message):
    __slots__ = ("revision", "instances")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    revision: int
    instances: int
    def __init__(self, revision: _Optional[int] = ..., instances: _Optional[int] = ...) -> None: ...

class PromoteRequest(_message.Message):
    __slots__ = ("service", "id", "actor", "reason", "expected_primary")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_PRIMARY_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    actor: str
    reason: str
    expected_primary: str
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ..., expected_primary: _Optional[str] = ...) -> None: ...

class PromoteResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class ResetPrimaryRequest(_message.Message):
    __slots__ = ("service", "actor", "reason")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    service: str
    actor: str
    reason: str
    def __init__(self, service: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class ResetPrimaryResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class RegisterStreamRequest(_message.Message):
    __slots__ = ("service", "id", "address", "port", "protocol", "weight", "zone", "tags", "state", "ports", "base_path", "takeover", "session_timeout_ms", "grace_ms", "label", "checks", "host", "if_free", "heartbeat_interval_ms", "hostname", "worker", "listen_address", "route_address", "keep_on_cancel", "answers_pings")
    class TagsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class PortsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    BASE_PATH_FIELD_NUMBER: _ClassVar[int]
    TAKEOVER_FIELD_NUMBER: _ClassVar[int]
    SESSION_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    GRACE_MS_FIELD_NUMBER: _ClassVar[int]
    LABEL_FIELD_NUMBER: _ClassVar[int]
    CHECKS_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    IF_FREE_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    LISTEN_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ROUTE_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    KEEP_ON_CANCEL_FIELD_NUMBER: _ClassVar[int]
    ANSWERS_PINGS_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    address: str
    port: int
    protocol: str
    weight: int
    zone: str
    tags: _containers.ScalarMap[str, str]
    state: InstanceState
    ports: _containers.ScalarMap[str, int]
    base_path: str
    takeover: bool
    session_timeout_ms: int
    grace_ms: int
    label: str
    checks: _containers.RepeatedCompositeFieldContainer[CheckReport]
    host: str
    if_free: bool
    heartbeat_interval_ms: int
    hostname: str
    worker: str
    listen_address: str
    route_address: str
    keep_on_cancel: bool
    answers_pings: bool
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., address: _Optional[str] = ..., port: _Optional[int] = ..., protocol: _Optional[str] = ..., weight: _Optional[int] = ..., zone: _Optional[str] = ..., tags: _Optional[_Mapping[str, str]] = ..., state: _Optional[_Union[InstanceState, str]] = ..., ports: _Optional[_Mapping[str, int]] = ..., base_path: _Optional[str] = ..., takeover: _Optional[bool] = ..., session_timeout_ms: _Optional[int] = ..., grace_ms: _Optional[int] = ..., label: _Optional[str] = ..., checks: _Optional[_Iterable[_Union[CheckReport, _Mapping]]] = ..., host: _Optional[str] = ..., if_free: _Optional[bool] = ..., heartbeat_interval_ms: _Optional[int] = ..., hostname: _Optional[str] = ..., worker: _Optional[str] = ..., listen_address: _Optional[str] = ..., route_address: _Optional[str] = ..., keep_on_cancel: _Optional[bool] = ..., answers_pings: _Optional[bool] = ...) -> None: ...

class RegisterStreamResponse(_message.Message):
    __slots__ = ("instance", "state", "revision", "status", "ping", "heartbeat", "cluster_epoch")
    INSTANCE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    PING_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    instance: Instance
    state: InstanceState
    revision: int
    status: RegistrationStatus
    ping: bool
    heartbeat: _tree_pb2.Heartbeat
    cluster_epoch: str
    def __init__(self, instance: _Optional[_Union[Instance, _Mapping]] = ..., state: _Optional[_Union[InstanceState, str]] = ..., revision: _Optional[int] = ..., status: _Optional[_Union[RegistrationStatus, str]] = ..., ping: _Optional[bool] = ..., heartbeat: _Optional[_Union[_tree_pb2.Heartbeat, _Mapping]] = ..., cluster_epoch: _Optional[str] = ...) -> None: ...

class SetStateRequest(_message.Message):
    __slots__ = ("service", "id", "state")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    state: InstanceState
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., state: _Optional[_Union[InstanceState, str]] = ...) -> None: ...

class SetStateResponse(_message.Message):
    __slots__ = ("revision", "drain_wait_ms")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    DRAIN_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    drain_wait_ms: int
    def __init__(self, revision: _Optional[int] = ..., drain_wait_ms: _Optional[int] = ...) -> None: ...

class ReportCheckRequest(_message.Message):
    __slots__ = ("service", "id", "check")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    CHECK_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    check: CheckReport
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., check: _Optional[_Union[CheckReport, _Mapping]] = ...) -> None: ...

class ReportCheckResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class CloseRegistrationRequest(_message.Message):
    __slots__ = ("service", "id")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ...) -> None: ...

class CloseRegistrationResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class AnswerPingRequest(_message.Message):
    __slots__ = ("service", "id")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ...) -> None: ...

class AnswerPingResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Penalties(_message.Message):
    __slots__ = ("service", "ids")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    service: str
    ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, service: _Optional[str] = ..., ids: _Optional[_Iterable[str]] = ...) -> None: ...

class RegisterTtlRequest(_message.Message):
    __slots__ = ("service", "id", "address", "port", "protocol", "weight", "zone", "tags", "state", "ports", "base_path", "takeover", "ttl_ms", "label", "checks", "host")
    class TagsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class PortsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    BASE_PATH_FIELD_NUMBER: _ClassVar[int]
    TAKEOVER_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    LABEL_FIELD_NUMBER: _ClassVar[int]
    CHECKS_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    address: str
    port: int
    protocol: str
    weight: int
    zone: str
    tags: _containers.ScalarMap[str, str]
    state: InstanceState
    ports: _containers.ScalarMap[str, int]
    base_path: str
    takeover: bool
    ttl_ms: int
    label: str
    checks: _containers.RepeatedCompositeFieldContainer[CheckReport]
    host: str
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., address: _Optional[str] = ..., port: _Optional[int] = ..., protocol: _Optional[str] = ..., weight: _Optional[int] = ..., zone: _Optional[str] = ..., tags: _Optional[_Mapping[str, str]] = ..., state: _Optional[_Union[InstanceState, str]] = ..., ports: _Optional[_Mapping[str, int]] = ..., base_path: _Optional[str] = ..., takeover: _Optional[bool] = ..., ttl_ms: _Optional[int] = ..., label: _Optional[str] = ..., checks: _Optional[_Iterable[_Union[CheckReport, _Mapping]]] = ..., host: _Optional[str] = ...) -> None: ...

class RegisterTtlResponse(_message.Message):
    __slots__ = ("instance", "revision", "renew_after_ms", "drain_wait_ms")
    INSTANCE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    RENEW_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    DRAIN_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    instance: Instance
    revision: int
    renew_after_ms: int
    drain_wait_ms: int
    def __init__(self, instance: _Optional[_Union[Instance, _Mapping]] = ..., revision: _Optional[int] = ..., renew_after_ms: _Optional[int] = ..., drain_wait_ms: _Optional[int] = ...) -> None: ...

class DeregisterTtlRequest(_message.Message):
    __slots__ = ("service", "id", "address", "port")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    address: str
    port: int
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., address: _Optional[str] = ..., port: _Optional[int] = ...) -> None: ...

class DeregisterTtlResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class RegionsRequest(_message.Message):
    __slots__ = ("consistency", "min_revision")
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_REVISION_FIELD_NUMBER: _ClassVar[int]
    consistency: _tree_pb2.Consistency
    min_revision: int
    def __init__(self, consistency: _Optional[_Union[_tree_pb2.Consistency, str]] = ..., min_revision: _Optional[int] = ...) -> None: ...

class RegionsResponse(_message.Message):
    __slots__ = ("local", "cluster_id", "links", "time", "revision")
    LOCAL_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    LINKS_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    local: str
    cluster_id: str
    links: _containers.RepeatedCompositeFieldContainer[RegionLink]
    time: int
    revision: int
    def __init__(self, local: _Optional[str] = ..., cluster_id: _Optional[str] = ..., links: _Optional[_Iterable[_Union[RegionLink, _Mapping]]] = ..., time: _Optional[int] = ..., revision: _Optional[int] = ...) -> None: ...

class RegionLink(_message.Message):
    __slots__ = ("region", "endpoints", "cluster_id", "revision", "imports")
    REGION_FIELD_NUMBER: _ClassVar[int]
    ENDPOINTS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    IMPORTS_FIELD_NUMBER: _ClassVar[int]
    region: str
    endpoints: _containers.RepeatedScalarFieldContainer[str]
    cluster_id: str
    revision: int
    imports: _containers.RepeatedCompositeFieldContainer[ServiceImport]
    def __init__(self, region: _Optional[str] = ..., endpoints: _Optional[_Iterable[str]] = ..., cluster_id: _Optional[str] = ..., revision: _Optional[int] = ..., imports: _Optional[_Iterable[_Union[ServiceImport, _Mapping]]] = ...) -> None: ...

class ServiceImport(_message.Message):
    __slots__ = ("service", "state", "unconfirmed_since", "error", "cluster_epoch", "copies", "selected_since", "revision")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    UNCONFIRMED_SINCE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    COPIES_FIELD_NUMBER: _ClassVar[int]
    SELECTED_SINCE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    service: str
    state: str
    unconfirmed_since: int
    error: str
    cluster_epoch: str
    copies: int
    selected_since: int
    revision: int
    def __init__(self, service: _Optional[str] = ..., state: _Optional[str] = ..., unconfirmed_since: _Optional[int] = ..., error: _Optional[str] = ..., cluster_epoch: _Optional[str] = ..., copies: _Optional[int] = ..., selected_since: _Optional[int] = ..., revision: _Optional[int] = ...) -> None: ...

class AddRegionRequest(_message.Message):
    __slots__ = ("region", "endpoints", "services", "actor", "reason")
    REGION_FIELD_NUMBER: _ClassVar[int]
    ENDPOINTS_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    region: str
    endpoints: _containers.RepeatedScalarFieldContainer[str]
    services: _containers.RepeatedScalarFieldContainer[str]
    actor: str
    reason: str
    def __init__(self, region: _Optional[str] = ..., endpoints: _Optional[_Iterable[str]] = ..., services: _Optional[_Iterable[str]] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class AddRegionResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...

class RemoveRegionRequest(_message.Message):
    __slots__ = ("region", "actor", "reason")
    REGION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    region: str
    actor: str
    reason: str
    def __init__(self, region: _Optional[str] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class RemoveRegionResponse(_message.Message):
    __slots__ = ("revision",)
    REVISION_FIELD_NUMBER: _ClassVar[int]
    revision: int
    def __init__(self, revision: _Optional[int] = ...) -> None: ...
