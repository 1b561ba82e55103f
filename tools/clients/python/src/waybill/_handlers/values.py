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
