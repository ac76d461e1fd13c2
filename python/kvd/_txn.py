"""The conditions and operations of transactions. Text stands for one key, and a Range for several."""
from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from ctypes import pointer
from typing import TYPE_CHECKING, Any, ClassVar, NoReturn

from . import _library as c
from . import _responses, _values
from ._arguments import Data, c_bytes, integer, to_bytes, wrong_type
from ._options import LeaseLike, ReadOptions, c_range, lease_id, read_options, write_options
from ._values import KINDS, Item, Keys, Page

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ._values import Erased, TxnResult, Written

_EQUAL, _NOT_EQUAL, _LESS, _GREATER = range(4)
_READ, _WRITE, _ERASE, _TXN = range(4)
_PREFIX = KINDS.index("prefix")


class Condition:
    """Made by a comparison: kvd.Version("key") > 0. It holds if it holds for every key of its range."""

    def __init__(self, compare: c.Compare) -> None:
        self._compare = compare

    def __bool__(self) -> NoReturn:
        raise TypeError("a condition has no truth value: put it into the list `when` of a transaction")


class _Field:
    _target: ClassVar[int]

    def __init__(self, keys: Keys) -> None:
        self._keys = c_range(keys)

    def _compared(self, relation: int, operand: Any) -> Condition:
        return Condition(c.Compare(self._keys, self._target, relation, integer(operand, "the operand")))

    def __eq__(self, operand: object) -> Condition:  # type: ignore[override]
        return self._compared(_EQUAL, operand)

    def __ne__(self, operand: object) -> Condition:  # type: ignore[override]
        return self._compared(_NOT_EQUAL, operand)

    def __lt__(self, operand: Any) -> Condition:
        return self._compared(_LESS, operand)

    def __gt__(self, operand: Any) -> Condition:
        return self._compared(_GREATER, operand)


class _Number(_Field):
    def __le__(self, operand: int) -> Condition:
        return self < integer(operand, "the operand") + 1

    def __ge__(self, operand: int) -> Condition:
        return self > integer(operand, "the operand") - 1


class Value(_Field):
    """Has ==, !=, < and >. None of them holds for a missing key."""
    _target = 0

    def _compared(self, relation: int, operand: Any) -> Condition:
        return Condition(c.Compare(self._keys, self._target, relation, 0, c_bytes(operand, "a value")))


class Version(_Number):
    """1 for a new key, 0 for a missing one."""
    _target = 1


class CreateRevision(_Number):
    """0 for a missing key."""
    _target = 2


class ModRevision(_Number):
    """0 for a missing key."""
    _target = 3


class LeaseId(_Field):
    """0 for a key without a lease."""
    _target = 4

    def _compared(self, relation: int, operand: Any) -> Condition:
        return super()._compared(relation, lease_id(operand))


def exists(keys: Keys) -> Condition:
    return Version(keys) > 0


def missing(keys: Keys) -> Condition:
    return Version(keys) == 0


class Operation:
    _op: c.Op

    def _result(self, response: c.Response) -> Page | Written | Erased | TxnResult:
        raise NotImplementedError


class Get(Operation):
    """Its result is a Page. The options are those of `list`."""

    def __init__(self, keys: Keys, limit: int = 0, **options: Unpack[ReadOptions]) -> None:
        self._op = c.Op(_READ, c_range(keys), read=read_options(limit, **options))

    def _result(self, response: c.Response) -> Page:
        return _responses.page(response)


class Put(Operation):
    """Its result is a Written. The options are those of `write`, except `ttl`."""

    def __init__(self, key: Data, value: Data = b"", *, lease: LeaseLike | None = None, previous: bool = False,
                 keep_value: bool = False, keep_lease: bool = False) -> None:
        self._op = c.Op(_WRITE, c_range(to_bytes(key)), c_bytes(value, "a value"),
                        write=write_options(lease, previous, keep_value, keep_lease))

    def _result(self, response: c.Response) -> Written:
        return _responses.written(response)


class Delete(Operation):
    """Its result is an Erased."""

    def __init__(self, keys: Keys, *, previous: bool = False) -> None:
        self._op = c.Op(_ERASE, c_range(keys), write=write_options(None, previous))

    def _result(self, response: c.Response) -> Erased:
        return _responses.erased(response)


def _listed(given: Iterable[Any], kind: type, what: str, expected: str) -> list[Any]:
    found = list(given)
    for one in found:
        if not isinstance(one, kind):
            raise wrong_type(f"each element of `{what}`", expected, one)
    return found


class Txn(Operation):
    """A transaction inside another. Its conditions see the state before the outer one. Its result is a TxnResult."""

    def __init__(self, when: Iterable[Condition] = (), then: Iterable[Operation] = (),
                 otherwise: Iterable[Operation] = ()) -> None:
        compares = [one._compare for one in _listed(when, Condition, "when", "a condition")]
        self._then = _listed(then, Operation, "then", "a Get, Put, Delete or Txn")
        self._otherwise = _listed(otherwise, Operation, "otherwise", "a Get, Put, Delete or Txn")
        arrays: list[Any] = [(c.Compare * len(compares))(*compares), len(compares)]
        for branch in (self._then, self._otherwise):
            arrays += [(c.Op * len(branch))(*[one._op for one in branch]), len(branch)]
        self._txn = c.Txn(*arrays)
        self._op = c.Op(_TXN, txn=pointer(self._txn))

    def _result(self, response: c.Response) -> TxnResult:
        done = self._then if response.yes else self._otherwise
        responses = response.responses[:response.response_count]
        return _values.TxnResult(bool(response.yes), response.revision,
                                 [done[at]._result(inner[0]) for at, inner in enumerate(responses)])


def c_commit(read: Mapping[bytes, Item | None], listed: Collection[bytes], revision: int,
             written: Mapping[bytes, Item | None]) -> c.Txn:
    """Writes if no key that was read, and no prefix that was listed, has changed since `revision`. None: there is no such key.

    It fills the structs in place, which takes a fraction of the time of a Txn.
    """
    compares, ops = (c.Compare * (len(read) + len(listed)))(), (c.Op * len(written))()
    # The comparison of a prefix finds new keys. Only that of each key finds a deletion.
    when = [(0, key, _EQUAL, item.mod_revision if item else 0) for key, item in read.items()]
    when += [(_PREFIX, prefix, _LESS, revision + 1) for prefix in listed]
    for at, (kind, key, relation, number) in enumerate(when):
        compare = compares[at]
        compare.keys = kind, (key, len(key))
        compare.target, compare.relation, compare.number = ModRevision._target, relation, number
    for at, (key, item) in enumerate(written.items()):
        op = ops[at]
        op.kind, op.keys.key = _ERASE if item is None else _WRITE, (key, len(key))
        if item is not None:
            op.value, op.write.lease = (item.value, len(item.value)), item.lease
    return c.Txn(compares, len(compares), ops, len(ops))
