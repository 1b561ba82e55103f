"""How long tests wait, and how long they play."""

import os
import time

SLOWNESS = float(os.environ.get("WAYBILL_TEST_PATIENCE") or 1)
# The seconds for whatever must happen in the end. Only a test that fails waits so long, so generosity costs nothing.
PATIENCE = max(1, round(120 * SLOWNESS))


class WaitedInVain(AssertionError):
    """Lets a caller tell the end of the patience from an assertion that failed within the condition."""


def eventually(condition, what="a condition", *, seconds=PATIENCE, step=None, despite=()):
    """Polls until `condition()` is true, and returns its value.

    `what` names the thing awaited; a function is called at the failure, so that it can quote a log. `step()` runs
    between two looks instead of a sleep. An exception of the classes in `despite` counts as "not yet".
    """
    end = time.monotonic() + seconds
    while True:
        begun, error = time.monotonic(), None
        try:
            if value := condition():
                return value
        except despite as caught:
            error = caught
        # The last look begins after the deadline, since a look that was itself held up may have seen an old state.
        if begun >= end:
            raise WaitedInVain(f"waited {seconds:.0f} s for {what() if callable(what) else what}") from error
        if step:
            step()
        else:
            # A look that starts a program must not take the processor from what it waits for.
            time.sleep(min(0.3, 0.02 + 3 * (time.monotonic() - begun)))


def rounds(usual):
    """How many rounds a random trial plays: `usual`, or WAYBILL_TEST_PERCENT of it, and at least one."""
    return max(1, usual * int(os.environ.get("WAYBILL_TEST_PERCENT") or 100) // 100)
