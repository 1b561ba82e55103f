"""The values that handlers receive and raise."""

import json
import threading
from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Literal

from .._types import ReceivedEvent


class Reject(Exception):
    """Raised by a handler for an event that no retry can help. The event is then dead."""

    # The relay stores the qualified name in the reason of the failure.
    __module__ = "waybill"


class RetryLater(Exception):
    """Raised by a handler that wants this event again after so many seconds. It costs no attempt.

    The relay keeps the wait between 0.1 seconds and 30 days. One that is not above 0 means a second.
    """

    __module__ = "waybill"
    after: float = 0

    def __init__(self, after: float | timedelta, reason: str = "not now") -> None:
        # Pickle calls the class with these arguments, as when the error comes from a process pool.
        super().__init__(after, reason)
        self.after, self._reason = _seconds(after), reason

    def __str__(self) -> str:
        return str(self._reason)


class DependencyDown(Exception):
    """Raised by a handler when something that it needs is down. The events of this type wait, and lose no attempt.

    `after` is the least wait before the next try, in seconds and up to a day. By default the relay chooses.
    """

    __module__ = "waybill"
    after: float = 0

    def __init__(self, reason: str = "a dependency is down", after: float | timedelta | None = None) -> None:
        super().__init__(reason)
        self.after = _seconds(after or 0)


def _seconds(wait: float | timedelta) -> float:
    seconds = wait.total_seconds() if isinstance(wait, timedelta) else wait
    # JSON has neither NaN nor infinity. The relay sets the real bounds.
    return float(min(seconds, 1e9)) if seconds > 0 else 0


@dataclass(frozen=True, kw_only=True)
class HandlerStatus:
    state: Literal["ok", "warning", "critical", "unknown"]
    """The result of `waybill check`. It is `critical` while no relay runs."""
    summary: str
    """One line that explains the state."""
    backlog: int | None = None
    """The number of waiting events. Like `dead` and `oldest`, it is None if the store could not be asked."""
    dead: int | None = None
    oldest: timedelta | None = None
    """The age of the oldest waiting event."""
    delivered: int = 0
    """Like `retried` and `rejected`, a count since the last start of a relay."""
    retried: int = 0
    rejected: int = 0
    restarts: int = 0
    """The number of relays that ended unasked."""
    ready: bool = False
    """Whether this process's relay runs and can use its store. A probe should go by this, and an alert by `state`."""


@dataclass(frozen=True, kw_only=True)
class HandlerEvent(ReceivedEvent):
    """An event as a handler receives it."""

    __slots__ = ("_raw_attributes", "attempt", "cancellation")

    attempt: int
    """1 for the first attempt."""

    if TYPE_CHECKING:
        @property
        def cancellation(self) -> threading.Event:
            """Is set when the handler should give up by raising an error, since a thread cannot be interrupted."""
    else:
        def __getattr__(self, name: str) -> Any:
            """Fills an empty slot at its first use. Few handlers need the attributes, which are slow to parse."""
            if name == "attributes":
                object.__setattr__(self, name, json.loads(self._raw_attributes))
            elif name == "cancellation":
                object.__setattr__(self, name, threading.Event())
            return object.__getattribute__(self, name)


class EventDraft(HandlerEvent):
    """An event that can be filled in, and is frozen by assigning HandlerEvent to its `__class__`.

    The constructor of a frozen dataclass would take longer than all other work on an event.
    """

    __slots__ = ()
    __init__ = object.__init__
    __setattr__ = object.__setattr__
    __delattr__ = object.__delattr__
