from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Release(_message.Message):
    __slots__ = ("split", "approved", "rollout", "shortage", "version", "revision")
    SPLIT_FIELD_NUMBER: _ClassVar[int]
    APPROVED_FIELD_NUMBER: _ClassVar[int]
    ROLLOUT_FIELD_NUMBER: _ClassVar[int]
    SHORTAGE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    split: Split
    approved: ServiceVersion
    rollout: Rollout
    shortage: int
    version: int
    revision: int
    def __init__(self, split: _Optional[_Union[Split, _Mapping]] = ..., approved: _Optional[_Union[ServiceVersion, _Mapping]] = ..., rollout: _Optional[_Union[Rollout, _Mapping]] = ..., shortage: _Optional[int] = ..., version: _Optional[int] = ..., revision: _Optional[int] = ...) -> None: ...

class ServiceVersion(_message.Message):
    __slots__ = ("tag", "value")
    TAG_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    tag: str
    value: str
    def __init__(self, tag: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class Split(_message.Message):
    __slots__ = ("tag", "value", "old_values", "weight", "seed", "round")
    TAG_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    OLD_VALUES_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    SEED_FIELD_NUMBER: _ClassVar[int]
    ROUND_FIELD_NUMBER: _ClassVar[int]
    tag: str
    value: str
    old_values: _containers.RepeatedScalarFieldContainer[str]
    weight: float
    seed: str
    round: int
    def __init__(self, tag: _Optional[str] = ..., value: _Optional[str] = ..., old_values: _Optional[_Iterable[str]] = ..., weight: _Optional[float] = ..., seed: _Optional[str] = ..., round: _Optional[int] = ...) -> None: ...

class Rollout(_message.Message):
    __slots__ = ("split", "state", "steps", "every_ms", "progress_deadline_ms", "limits", "old_count", "since", "requires_verify", "verification", "wait", "pending_undo", "reason")
    SPLIT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    OLD_COUNT_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    REQUIRES_VERIFY_FIELD_NUMBER: _ClassVar[int]
    VERIFICATION_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    PENDING_UNDO_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    split: Split
    state: str
    steps: _containers.RepeatedScalarFieldContainer[float]
    every_ms: int
    progress_deadline_ms: int
    limits: RolloutLimits
    old_count: int
    since: int
    requires_verify: bool
    verification: StepVerification
    wait: RolloutWait
    pending_undo: str
    reason: str
    def __init__(self, split: _Optional[_Union[Split, _Mapping]] = ..., state: _Optional[str] = ..., steps: _Optional[_Iterable[float]] = ..., every_ms: _Optional[int] = ..., progress_deadline_ms: _Optional[int] = ..., limits: _Optional[_Union[RolloutLimits, _Mapping]] = ..., old_count: _Optional[int] = ..., since: _Optional[int] = ..., requires_verify: _Optional[bool] = ..., verification: _Optional[_Union[StepVerification, _Mapping]] = ..., wait: _Optional[_Union[RolloutWait, _Mapping]] = ..., pending_undo: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class RolloutLimits(_message.Message):
    __slots__ = ("latency_ratio", "latency_increase_ms", "client_error_points", "load_ratio")
    LATENCY_RATIO_FIELD_NUMBER: _ClassVar[int]
    LATENCY_INCREASE_MS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ERROR_POINTS_FIELD_NUMBER: _ClassVar[int]
    LOAD_RATIO_FIELD_NUMBER: _ClassVar[int]
    latency_ratio: float
    latency_increase_ms: float
    client_error_points: float
    load_ratio: float
    def __init__(self, latency_ratio: _Optional[float] = ..., latency_increase_ms: _Optional[float] = ..., client_error_points: _Optional[float] = ..., load_ratio: _Optional[float] = ...) -> None: ...

class RolloutWait(_message.Message):
    __slots__ = ("cause", "text", "is_held")
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    IS_HELD_FIELD_NUMBER: _ClassVar[int]
    cause: str
    text: str
    is_held: bool
    def __init__(self, cause: _Optional[str] = ..., text: _Optional[str] = ..., is_held: _Optional[bool] = ...) -> None: ...

class StepVerification(_message.Message):
    __slots__ = ("passed", "failure")
    PASSED_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    passed: bool
    failure: str
    def __init__(self, passed: _Optional[bool] = ..., failure: _Optional[str] = ...) -> None: ...

class SetSplitRequest(_message.Message):
    __slots__ = ("service", "version", "weight", "end", "force", "dry_run", "release_version", "actor", "reason")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    RELEASE_VERSION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    service: str
    version: str
    weight: float
    end: bool
    force: bool
    dry_run: bool
    release_version: int
    actor: str
    reason: str
    def __init__(self, service: _Optional[str] = ..., version: _Optional[str] = ..., weight: _Optional[float] = ..., end: _Optional[bool] = ..., force: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., release_version: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class SetSplitResponse(_message.Message):
    __slots__ = ("release", "warning", "revision")
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    release: Release
    warning: str
    revision: int
    def __init__(self, release: _Optional[_Union[Release, _Mapping]] = ..., warning: _Optional[str] = ..., revision: _Optional[int] = ...) -> None: ...

class ChangeRolloutRequest(_message.Message):
    __slots__ = ("service", "start", "pause", "resume", "undo", "verify", "require_rollout", "force", "dry_run", "release_version", "actor", "reason")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    PAUSE_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    VERIFY_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_ROLLOUT_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    RELEASE_VERSION_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    service: str
    start: StartRollout
    pause: PauseRollout
    resume: ResumeRollout
    undo: UndoRollout
    verify: StepVerification
    require_rollout: RequireRollout
    force: bool
    dry_run: bool
    release_version: int
    actor: str
    reason: str
    def __init__(self, service: _Optional[str] = ..., start: _Optional[_Union[StartRollout, _Mapping]] = ..., pause: _Optional[_Union[PauseRollout, _Mapping]] = ..., resume: _Optional[_Union[ResumeRollout, _Mapping]] = ..., undo: _Optional[_Union[UndoRollout, _Mapping]] = ..., verify: _Optional[_Union[StepVerification, _Mapping]] = ..., require_rollout: _Optional[_Union[RequireRollout, _Mapping]] = ..., force: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., release_version: _Optional[int] = ..., actor: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class ChangeRolloutResponse(_message.Message):
    __slots__ = ("release", "warning", "revision")
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    release: Release
    warning: str
    revision: int
    def __init__(self, release: _Optional[_Union[Release, _Mapping]] = ..., warning: _Optional[str] = ..., revision: _Optional[int] = ...) -> None: ...

class StartRollout(_message.Message):
    __slots__ = ("version", "steps", "every_ms", "progress_deadline_ms", "limits", "requires_verify")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    REQUIRES_VERIFY_FIELD_NUMBER: _ClassVar[int]
    version: str
    steps: _containers.RepeatedScalarFieldContainer[float]
    every_ms: int
    progress_deadline_ms: int
    limits: RolloutLimits
    requires_verify: bool
    def __init__(self, version: _Optional[str] = ..., steps: _Optional[_Iterable[float]] = ..., every_ms: _Optional[int] = ..., progress_deadline_ms: _Optional[int] = ..., limits: _Optional[_Union[RolloutLimits, _Mapping]] = ..., requires_verify: _Optional[bool] = ...) -> None: ...

class PauseRollout(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ResumeRollout(_message.Message):
    __slots__ = ("requires_verify",)
    REQUIRES_VERIFY_FIELD_NUMBER: _ClassVar[int]
    requires_verify: bool
    def __init__(self, requires_verify: _Optional[bool] = ...) -> None: ...

class UndoRollout(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RequireRollout(_message.Message):
    __slots__ = ("version", "off")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    OFF_FIELD_NUMBER: _ClassVar[int]
    version: str
    off: bool
    def __init__(self, version: _Optional[str] = ..., off: _Optional[bool] = ...) -> None: ...
