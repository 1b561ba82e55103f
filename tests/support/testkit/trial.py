"""What a trial that is a command begins and ends with."""

import contextlib
import shutil
import signal
import sys

from .commands import new_folder


def say(text):
    """Progress goes to stderr, and results to stdout."""
    print(text, file=sys.stderr, flush=True)


def run_trial(play, options, success="none lost, changed or out of order"):
    """Calls `play(stack, folder, options)`, which returns the faults in words, and returns the exit status."""
    # Servers are in sessions of their own, so only the end of the stack stops them.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder = new_folder()
    say(f"seed {options.seed}; data and logs are in {folder}, and stay there if the trial fails")
    with contextlib.ExitStack() as stack:
        faults = play(stack, folder, options)
    print("; ".join(faults) or success)
    if not faults:
        shutil.rmtree(folder)
    return 1 if faults else 0
