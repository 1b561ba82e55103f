"""Stops handlers at the process's exit, while they can still use thread and process pools.

Python closes all pools of concurrent.futures when the main thread ends, and runs `atexit` only later. Only the private
hook that the pools use comes early enough, so `atexit` remains for an interpreter that lacks it.
"""

import atexit
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from importlib import import_module

_POOLS = ("concurrent.futures.thread", "concurrent.futures.process")
_stops: set[Callable[[], None]] = set()


def register(stop: Callable[[], None]) -> None:
    _stops.add(stop)
    atexit.register(stop)
    _hook()


def unregister(stop: Callable[[], None]) -> None:
    _stops.discard(stop)
    atexit.unregister(stop)


@cache
def _hook() -> None:
    # RuntimeError says that the main thread has ended already.
    with suppress(AttributeError, ImportError, RuntimeError):
        # The last hook runs first, so those of the pools must be there, even if a handler imports them only later.
        for name in _POOLS:
            import_module(name)
        threading._register_atexit(_stop_unless_service_goes_on)  # type: ignore[attr-defined]


def _stop_unless_service_goes_on() -> None:
    if _stops and not any(map(_keeps_service_alive, threading.enumerate())):
        for stop in _stops.copy():
            stop()


def _keeps_service_alive(thread: threading.Thread) -> bool:
    """A service may leave its work to another thread, and let the main one end."""
    owner = getattr(getattr(thread, "_target", None) or thread, "__module__", None)
    if thread.daemon or thread is threading.current_thread() or owner in _POOLS:
        return False
    if thread.is_alive():
        thread.join(0.1)  # A pool's thread forgets its target just before it ends.
    return thread.is_alive()
