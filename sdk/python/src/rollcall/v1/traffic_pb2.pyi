from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CallTimes(_message.Message):
    __slots__ = ("failures", "sum_us", "max_us", "steps", "client_errors", "untimed_calls", "untimed_failures", "connects", "failed_connects")
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    SUM_US_FIELD_NUMBER: _ClassVar[int]
    MAX_US_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ERRORS_FIELD_NUMBER: _ClassVar[int]
    UNTIMED_CALLS_FIELD_NUMBER: _ClassVar[int]
    UNTIMED_FAILURES_FIELD_NUMBER: _ClassVar[int]
    CONNECTS_FIELD_NUMBER: _ClassVar[int]
    FAILED_CONNECTS_FIELD_NUMBER: _ClassVar[int]
    failures: int
    sum_us: int
    max_us: int
    steps: _containers.RepeatedScalarFieldContainer[int]
    client_errors: int
    untimed_calls: int
    untimed_failures: int
    connects: int
    failed_connects: int
    def __init__(self, failures: _Optional[int] = ..., sum_us: _Optional[int] = ..., max_us: _Optional[int] = ..., steps: _Optional[_Iterable[int]] = ..., client_errors: _Optional[int] = ..., untimed_calls: _Optional[int] = ..., untimed_failures: _Optional[int] = ..., connects: _Optional[int] = ..., failed_connects: _Optional[int] = ...) -> None: ...

class InstanceCalls(_message.Message):
    __slots__ = ("id", "times", "is_new")
    ID_FIELD_NUMBER: _ClassVar[int]
    TIMES_FIELD_NUMBER: _ClassVar[int]
    IS_NEW_FIELD_NUMBER: _ClassVar[int]
    id: str
    times: CallTimes
    is_new: bool
    def __init__(self, id: _Optional[str] = ..., times: _Optional[_Union[CallTimes, _Mapping]] = ..., is_new: _Optional[bool] = ...) -> None: ...

class ServiceCalls(_message.Message):
    __slots__ = ("service", "instances", "split")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    SPLIT_FIELD_NUMBER: _ClassVar[int]
    service: str
    instances: _containers.RepeatedCompositeFieldContainer[InstanceCalls]
    split: str
    def __init__(self, service: _Optional[str] = ..., instances: _Optional[_Iterable[_Union[InstanceCalls, _Mapping]]] = ..., split: _Optional[str] = ...) -> None: ...

class CallReport(_message.Message):
    __slots__ = ("services",)
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    services: _containers.RepeatedCompositeFieldContainer[ServiceCalls]
    def __init__(self, services: _Optional[_Iterable[_Union[ServiceCalls, _Mapping]]] = ...) -> None: ...

class InstanceRequests(_message.Message):
    __slots__ = ("service", "id", "requests", "responding")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    RESPONDING_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    requests: int
    responding: int
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ..., requests: _Optional[int] = ..., responding: _Optional[int] = ...) -> None: ...

class ActiveRequestReport(_message.Message):
    __slots__ = ("instances",)
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    instances: _containers.RepeatedCompositeFieldContainer[InstanceRequests]
    def __init__(self, instances: _Optional[_Iterable[_Union[InstanceRequests, _Mapping]]] = ...) -> None: ...

class InstanceName(_message.Message):
    __slots__ = ("service", "id")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    service: str
    id: str
    def __init__(self, service: _Optional[str] = ..., id: _Optional[str] = ...) -> None: ...

class ActiveRequestsRequest(_message.Message):
    __slots__ = ("instances", "local_only")
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    instances: _containers.RepeatedCompositeFieldContainer[InstanceName]
    local_only: bool
    def __init__(self, instances: _Optional[_Iterable[_Union[InstanceName, _Mapping]]] = ..., local_only: _Optional[bool] = ...) -> None: ...

class ActiveRequestsResponse(_message.Message):
    __slots__ = ("requests", "responding", "is_partial")
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    RESPONDING_FIELD_NUMBER: _ClassVar[int]
    IS_PARTIAL_FIELD_NUMBER: _ClassVar[int]
    requests: int
    responding: int
    is_partial: bool
    def __init__(self, requests: _Optional[int] = ..., responding: _Optional[int] = ..., is_partial: _Optional[bool] = ...) -> None: ...

class TrafficRequest(_message.Message):
    __slots__ = ("service", "minutes", "local_only", "trends_until")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    MINUTES_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    TRENDS_UNTIL_FIELD_NUMBER: _ClassVar[int]
    service: str
    minutes: int
    local_only: bool
    trends_until: int
    def __init__(self, service: _Optional[str] = ..., minutes: _Optional[int] = ..., local_only: _Optional[bool] = ..., trends_until: _Optional[int] = ...) -> None: ...

class TrafficRow(_message.Message):
    __slots__ = ("name", "time", "requests", "failures", "median_ms", "p99_ms", "max_ms", "callers", "times", "first_report_time", "last_report_time")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    MEDIAN_MS_FIELD_NUMBER: _ClassVar[int]
    P99_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_MS_FIELD_NUMBER: _ClassVar[int]
    CALLERS_FIELD_NUMBER: _ClassVar[int]
    TIMES_FIELD_NUMBER: _ClassVar[int]
    FIRST_REPORT_TIME_FIELD_NUMBER: _ClassVar[int]
    LAST_REPORT_TIME_FIELD_NUMBER: _ClassVar[int]
    name: str
    time: int
    requests: int
    failures: int
    median_ms: float
    p99_ms: float
    max_ms: float
    callers: int
    times: CallTimes
    first_report_time: int
    last_report_time: int
    def __init__(self, name: _Optional[str] = ..., time: _Optional[int] = ..., requests: _Optional[int] = ..., failures: _Optional[int] = ..., median_ms: _Optional[float] = ..., p99_ms: _Optional[float] = ..., max_ms: _Optional[float] = ..., callers: _Optional[int] = ..., times: _Optional[_Union[CallTimes, _Mapping]] = ..., first_report_time: _Optional[int] = ..., last_report_time: _Optional[int] = ...) -> None: ...

class SplitTraffic(_message.Message):
    __slots__ = ("identity_hash", "old_version", "new_version")
    IDENTITY_HASH_FIELD_NUMBER: _ClassVar[int]
    OLD_VERSION_FIELD_NUMBER: _ClassVar[int]
    NEW_VERSION_FIELD_NUMBER: _ClassVar[int]
    identity_hash: int
    old_version: CallTimes
    new_version: CallTimes
    def __init__(self, identity_hash: _Optional[int] = ..., old_version: _Optional[_Union[CallTimes, _Mapping]] = ..., new_version: _Optional[_Union[CallTimes, _Mapping]] = ...) -> None: ...

class TrafficTrend(_message.Message):
    __slots__ = ("name", "requests", "failures")
    NAME_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    name: str
    requests: _containers.RepeatedScalarFieldContainer[int]
    failures: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, name: _Optional[str] = ..., requests: _Optional[_Iterable[int]] = ..., failures: _Optional[_Iterable[int]] = ...) -> None: ...

class IncompleteTraffic(_message.Message):
    __slots__ = ("member", "since")
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    member: str
    since: int
    def __init__(self, member: _Optional[str] = ..., since: _Optional[int] = ...) -> None: ...

class TrafficResponse(_message.Message):
    __slots__ = ("services", "instances", "minutes", "unreachable_members", "split", "reports", "denied_reports", "trends", "incomplete_members")
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    INSTANCES_FIELD_NUMBER: _ClassVar[int]
    MINUTES_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    SPLIT_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    DENIED_REPORTS_FIELD_NUMBER: _ClassVar[int]
    TRENDS_FIELD_NUMBER: _ClassVar[int]
    INCOMPLETE_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    services: _containers.RepeatedCompositeFieldContainer[TrafficRow]
    instances: _containers.RepeatedCompositeFieldContainer[TrafficRow]
    minutes: _containers.RepeatedCompositeFieldContainer[TrafficRow]
    unreachable_members: _containers.RepeatedScalarFieldContainer[str]
    split: str
    reports: _containers.RepeatedCompositeFieldContainer[SplitTraffic]
    denied_reports: int
    trends: _containers.RepeatedCompositeFieldContainer[TrafficTrend]
    incomplete_members: _containers.RepeatedCompositeFieldContainer[IncompleteTraffic]
    def __init__(self, services: _Optional[_Iterable[_Union[TrafficRow, _Mapping]]] = ..., instances: _Optional[_Iterable[_Union[TrafficRow, _Mapping]]] = ..., minutes: _Optional[_Iterable[_Union[TrafficRow, _Mapping]]] = ..., unreachable_members: _Optional[_Iterable[str]] = ..., split: _Optional[str] = ..., reports: _Optional[_Iterable[_Union[SplitTraffic, _Mapping]]] = ..., denied_reports: _Optional[int] = ..., trends: _Optional[_Iterable[_Union[TrafficTrend, _Mapping]]] = ..., incomplete_members: _Optional[_Iterable[_Union[IncompleteTraffic, _Mapping]]] = ...) -> None: ...
