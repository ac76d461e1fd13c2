"""The exceptions."""
from __future__ import annotations

from typing import Any


class Error(Exception):
    """A call has failed. `code` is that of gRPC, and each code has a subclass.

    `outcome_unknown`: a write was sent and got no result, so it may have taken effect. Otherwise it has had none.
    """

    outcome_unknown = False

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.code, str(self)), self.__dict__


class CancelledError(Error):
    """This program has ended the call, the lease or the claim."""


class UnknownError(Error):
    """The member has reported an error without a code."""


class InvalidArgumentError(Error):
    """The request, an option or a password is wrong."""


class DeadlineExceededError(Error, TimeoutError):
    """The timeout has passed."""


class NotFoundError(Error):
    """The lease or the member does not exist."""


class AlreadyExistsError(Error):
    """Another program holds the lock, or leads the election."""


class PermissionDeniedError(Error):
    """The user has no role that allows this."""


class ResourceExhaustedError(Error):
    """A quota or another limit of the member is reached."""


class FailedPreconditionError(Error):
    """The state of the cluster does not allow this."""


class AbortedError(Error):
    """The member or the client has stopped."""


class OutOfRangeError(Error):
    """The revision is in the future, or compacted."""


class CompactedError(OutOfRangeError):
    """The revision is compacted. For a watch, `compact_revision` is the oldest one that can be watched."""

    compact_revision = 0


class UnimplementedError(Error):
    """The member does not have this call."""


class InternalError(Error):
    """The member or the library has failed."""


class UnavailableError(Error):
    """No member responds, or there is no leader."""


class _NoLeaderInTimeError(UnavailableError, DeadlineExceededError):
    """The program's own member has had no leader until the timeout. A program may expect either error for that."""


class DataLossError(Error):
    """The data or the backup is damaged."""


class UnauthenticatedError(Error):
    """The login is not valid."""


class ClosedError(ValueError):
    """The object is closed. As for files, this is a ValueError, so a loop that retries after each kvd.Error ends."""


class ForkError(RuntimeError):
    """This process was forked from one that had used kvd."""


_BY_CODE: dict[int, type[Error]] = dict(enumerate([
    CancelledError, UnknownError, InvalidArgumentError, DeadlineExceededError, NotFoundError, AlreadyExistsError,
    PermissionDeniedError, ResourceExhaustedError, FailedPreconditionError, AbortedError, OutOfRangeError, UnimplementedError,
    InternalError, UnavailableError, DataLossError, UnauthenticatedError], start=1))


def error_of(code: int, message: bytes) -> Error:
    kind = _BY_CODE.get(code, Error)
    if kind is UnavailableError and message.startswith(b"etcdserver: no leader; "):  # only an own member adds a cause
        kind = _NoLeaderInTimeError
    return kind(code, message.decode(errors="replace"))


def timed_out(message: str) -> DeadlineExceededError:
    return DeadlineExceededError(4, message)
