"""The errors of this package. Those of the driver pass unchanged, so that a caller can retry a deadlock."""

import re
from enum import StrEnum


class WaybillError(Exception):
    """The base of this package's errors."""


class NoTransactionError(WaybillError):
    """The connection would commit the row by itself, apart from the caller's changes."""


class NoTablesError(WaybillError):
    """The database lacks Waybill's tables, or the user may not write to `waybill_lock`."""


class InvalidEventError(WaybillError, ValueError):
    """A value was refused, and nothing was written. `field` is the name of its column."""

    def __init__(self, field: str, message: str) -> None:
        # Task queues pickle an error, which rebuilds it from these arguments.
        super().__init__(field, message)
        self.field = field

    def __str__(self) -> str:
        return str(self.args[1])


class EventConflictError(WaybillError):
    """An event was not written, because another one has its number. `field` is the first column in which they differ.

    The transaction is still usable, and holds the other events of the call.
    """

    def __init__(self, event_no: str, field: str) -> None:
        super().__init__(event_no, field)
        self.event_no, self.field = event_no, field

    def __str__(self) -> str:
        return f"{_about(self.event_no)}its number is taken by an event with another {self.field}"


class Refusal(StrEnum):
    UNSIGNED = "unsigned"
    """A header of the signature is missing."""
    BAD_SIGNATURE = "bad_signature"
    """The request was changed, or signed with none of the secrets."""
    BAD_TIME = "bad_time"
    """The signature is right, but its time is outside the tolerance."""
    MALFORMED = "malformed"
    """The request is not made of valid CloudEvents."""


class RefusedRequestError(WaybillError):
    """A request was refused for `reason`; answer it with `status`. The message quotes neither it nor a secret."""

    def __init__(self, reason: Refusal, message: str) -> None:
        super().__init__(reason, message)
        self.reason = reason
        self.status = 400 if reason is Refusal.MALFORMED else 401

    def __str__(self) -> str:
        return str(self.args[1])


def refusal(field: str, fault: str, separator: str = " ") -> InvalidEventError:
    return InvalidEventError(field, field + separator + fault)


def _about(event_no: object) -> str:
    """Returns the start of a message, with the event's number in a form that is safe to log."""
    number = str(event_no)
    shown = re.sub("[\0-\x1f\x7f\ud800-\udfff]", "\ufffd", number[:64]) + ("..." if len(number) > 64 else "")
    return f"event '{shown}': "


def of_event(event_no: object, error: InvalidEventError) -> InvalidEventError:
    return InvalidEventError(error.field, f"{_about(event_no)}{error}")
