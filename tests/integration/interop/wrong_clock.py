"""Programs under libfaketime. Preloaded, never through the command `faketime`: that one refuses to start when a killed
process with the same id has left its semaphore behind, which the library itself puts up with."""

import os
from pathlib import Path

LIBRARY = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)


def wrong_clock(**settings):
    """The variables for a wall clock as libfaketime's `settings` say. Monotonic clocks and times of files stay true."""
    # A sanitizer's allocator asks for the time, at which libfaketime starts and allocates: a deadlock.
    quiet = ":allocator_release_to_os_interval_ms=-1"
    return {"LD_PRELOAD": str(LIBRARY), "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0",
            "NO_FAKE_STAT": "1", "TSAN_OPTIONS": os.environ.get("TSAN_OPTIONS", "") + quiet,
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + quiet + ":verify_asan_link_order=0", **settings}
