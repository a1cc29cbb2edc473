from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class FailureOutcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    FAILURE_OUTCOME_UNSPECIFIED: _ClassVar[FailureOutcome]
    FAILURE_OUTCOME_NOT_APPLIED: _ClassVar[FailureOutcome]
    FAILURE_OUTCOME_UNKNOWN: _ClassVar[FailureOutcome]
FAILURE_OUTCOME_UNSPECIFIED: FailureOutcome
FAILURE_OUTCOME_NOT_APPLIED: FailureOutcome
FAILURE_OUTCOME_UNKNOWN: FailureOutcome

class ErrorDetail(_message.Message):
    __slots__ = ("code", "retryable", "outcome", "message", "retry_after_ms", "position", "reason", "hint")
    CODE_FIELD_NUMBER: _ClassVar[int]
    RETRYABLE_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    HINT_FIELD_NUMBER: _ClassVar[int]
    code: str
    retryable: bool
    outcome: FailureOutcome
    message: str
    retry_after_ms: int
    position: int
    reason: str
    hint: str
    def __init__(self, code: _Optional[str] = ..., retryable: _Optional[bool] = ..., outcome: _Optional[_Union[FailureOutcome, str]] = ..., message: _Optional[str] = ..., retry_after_ms: _Optional[int] = ..., position: _Optional[int] = ..., reason: _Optional[str] = ..., hint: _Optional[str] = ...) -> None: ...
