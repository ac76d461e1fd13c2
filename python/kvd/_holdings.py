"""Leases that are renewed, locks and leaderships, without their waits."""
from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any

from . import _library as c
from . import _process, _responses
from ._arguments import Data, c_bytes
from ._call import Call
from ._connection import CLOSE_TIMEOUT, Child, Made
from ._errors import Error
from ._library import lib
from ._txn import Condition, CreateRevision


def _report_done(number: int) -> None:
    with contextlib.suppress(KeyError):
        _process.callbacks.pop(number)()


_on_done = c.OnDone(_report_done)


class Holding(Child):
    """Is renewed until it is given up or lost. Its client keeps it meanwhile."""

    def __init__(self, made: Made, ended: Any, give_up: Any) -> None:
        self._connection = made.connection
        self._handle: _process.Handle = made.handle
        self._on_lost: Callable[[Error | None], object] | None = made.detail
        self._ended_function, self._give_up_function = ended, give_up
        self._is_given_up = False
        self._is_closed = False
        self._ended = Call(ended(self._handle), _responses.nothing)
        self._connection.adopt(self, keep=True)
        if self._on_lost is None:
            lib.kvd_call_notify(self._ended.handle, c.OnDone(), None)  # now several threads may wait for it
        else:
            lib.kvd_call_notify(self._ended.handle, _on_done, _process.add_callback(self._report))

    def _report(self) -> None:
        if self._on_lost is not None and not self._is_given_up:
            self._on_lost(self._ended.error())

    def _let_go(self) -> None:
        """From here on, no close tries to give it up."""
        _process.check_fork()
        self._is_given_up = self._is_closed = True
        self._connection.forget(self)

    def _give_up(self, timeout: float | None) -> Call[None]:
        """The caller lets go after a success. Until then a close, also that of the client, tries again."""
        timeout_ms = self._connection.milliseconds(timeout)
        _process.check_fork()
        self._is_given_up = True
        return Call(self._give_up_function(self._handle, timeout_ms), _responses.nothing)

    def _begin_close(self) -> Call[None] | None:
        """The caller lets go when the call has ended. A client that closes earlier would abort the call."""
        return None if self._is_closed or _process.is_forked else self._give_up(CLOSE_TIMEOUT)

    def _end(self) -> Call[None] | None:
        if (call := self._begin_close()) is not None:
            self._let_go()
        return call

    def _ending(self) -> Call[None]:
        _process.check_fork()
        if hasattr(_process.this_thread, "is_library"):  # the thread of callbacks ends self._ended, so it cannot wait for that
            return Call(self._ended_function(self._handle), _responses.nothing)
        return self._ended


class LeaseBase(Holding):
    """`ttl` is in seconds, as the member has granted it."""

    def __init__(self, made: Made) -> None:
        self.id: int = lib.kvd_session_id(made.handle)
        self.ttl: int = lib.kvd_session_ttl_s(made.handle)
        super().__init__(made, lib.kvd_session_ended, lib.kvd_session_revoke)

    def __repr__(self) -> str:
        return f"<kvd.Lease id={self.id} ttl={self.ttl} is_alive={self.is_alive}>"

    @property
    def is_alive(self) -> bool:
        """False once the lease has ended, or may have: it could not be renewed in time."""
        return not _process.is_forked and bool(lib.kvd_session_is_alive(self._handle))

    def detach(self) -> None:
        """Stops the renewals, and leaves the lease to its TTL. resume_lease takes it up, also in another process."""
        self._let_go()
        lib.kvd_session_detach(self._handle)


class ClaimBase(Holding):
    """`revision` is higher for each later owner: a fencing token. Keys with `lease` are deleted when the claim ends."""

    def __init__(self, made: Made) -> None:
        guard = lib.kvd_claim_guard(made.handle)
        self.key = _responses.raw(guard.keys.key)
        self.revision: int = guard.number
        self.lease: int = lib.kvd_claim_lease(made.handle)
        super().__init__(made, lib.kvd_claim_ended, lib.kvd_claim_release)

    def __repr__(self) -> str:
        return f"<kvd.Claim key={self.key!r} revision={self.revision} is_held={self.is_held}>"

    @property
    def is_held(self) -> bool:
        """What must not happen twice also needs `guard` in its transaction."""
        return not _process.is_forked and bool(lib.kvd_claim_is_held(self._handle))

    @property
    def guard(self) -> Condition:
        """Holds as long as this program is the owner."""
        return CreateRevision(self.key) == self.revision

    def _proclaim(self, value: Data, timeout: float | None) -> Call[None]:
        self._connection.handle()
        return Call(lib.kvd_claim_proclaim(self._handle, c_bytes(value, "a value"), self._connection.milliseconds(timeout)),
                    _responses.nothing)
