"""The errors of the SDK. Match on the class or on `code`, because messages can change."""

from typing import ClassVar, Literal


class RollcallError(Exception):
    """A failure of the cluster or of the client.

    Attributes:
        code: The stable error code, such as "NOT_EMPTY".
        reason: Refines the code, such as "TOKEN_EXPIRED". Empty for most errors.
        retryable: Whether the same request can succeed later.
        outcome: "unknown" if the change may have been applied or may still be, else "not-applied".
        retry_after: The seconds that the member asks the client to wait.
    """

    default_code: ClassVar[str] = "INTERNAL"

    def __init__(
        self,
        message: str,
        *,
        code: str = "",
        reason: str = "",
        retryable: bool = False,
        outcome: Literal["not-applied", "unknown"] = "not-applied",
        retry_after: float = 0,
    ) -> None:
        super().__init__(message)
        self.code = code or self.default_code
        self.reason = reason
        self.retryable = retryable
        self.outcome = outcome
        self.retry_after = retry_after


class BadVersionError(RollcallError):
    """A compare-and-set found another version."""

    default_code = "BAD_VERSION"


class ClosedError(RollcallError):
    """The client or the object is closed, or belongs to the parent of this forked process."""

    default_code = "CLOSED"


class DeadlineError(RollcallError):
    """The timeout has passed."""

    default_code = "TIMEOUT"


class DeniedError(RollcallError):
    """The client lacks a permission."""

    default_code = "DENIED"


class InvalidArgumentError(RollcallError, ValueError):
    """An argument or the configuration is invalid."""

    default_code = "INVALID_ARGUMENT"


class LockHeldError(DeadlineError):
    """The lock or every permit was held until the timeout."""


class LockLostError(RollcallError):
    """A block lost its lock before it ended, so its work may be incomplete."""

    default_code = "SESSION_EXPIRED"


class NodeExistsError(RollcallError):
    """A node already exists at the path."""

    default_code = "NODE_EXISTS"


class NoInstanceError(RollcallError):
    """The service has no instance that can receive the call."""

    default_code = "NO_INSTANCE"


class NoNodeError(RollcallError):
    """No node exists at the path."""

    default_code = "NO_NODE"


class UnauthenticatedError(RollcallError):
    """The token or certificate is invalid, expired or revoked."""

    default_code = "UNAUTHENTICATED"


class UnavailableError(RollcallError):
    """No member is reachable, or the cluster has no quorum."""

    default_code = "UNAVAILABLE"


_CLASSES: dict[str, type[RollcallError]] = {
    each.default_code: each for each in RollcallError.__subclasses__() if each is not LockLostError
} | {"NO_QUORUM": UnavailableError, "BEHIND": UnavailableError}


def get_error_class(code: str) -> type[RollcallError]:
    """Returns the most specific class for an error code."""
    return _CLASSES.get(code, RollcallError)
