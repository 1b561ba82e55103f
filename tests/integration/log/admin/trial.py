"""The trial of an administrator's life. Beside a writer, a relay that goes straight through and one with a file follow
the log. Each committed event arrives, in order, with no more repetitions than a crash may cause; or the source stops,
`check` fails, and the cure that it names works. A loss is reported if and only if the log has a gap."""

import argparse
import contextlib
import shutil
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

from tests.integration.log.admin import products  # noqa: F401 (It adds its steps.)
from tests.integration.log.admin import shards  # noqa: F401
from tests.integration.log.admin import upkeep  # noqa: F401
from tests.integration.log.admin.shop import Shop
from tests.integration.log.admin.steps import STEPS
from tests.support.testkit import run_trial

CASES = [(kind, name) for name, step in STEPS.items() for kind in step.kinds.split()]


def run_case(folder, kind, name):
    """Returns whether it has passed."""
    step, begun, faults, repeated = STEPS[name], time.monotonic(), [], ()
    folder.mkdir(mode=0o711)
    try:
        with contextlib.ExitStack() as stack:
            shop = Shop(stack, folder, kind, keeps_rows=kind in step.keeps_rows)
            step.set_up(shop)
            shop.fill()
            step.before(shop)
            shop.open()
            step.change(shop)
            faults, repeated = shop.close()
    except Exception as error:
        faults = [str(error) if isinstance(error, AssertionError) else traceback.format_exc()]
    print(f"{'FAILED' if faults else 'passed'} {kind},{name} in {time.monotonic() - begun:.0f} s" +
          (f", repeated {repeated[0]} straight through and {repeated[1]} by a file" if repeated else ""),
          *faults, sep="\n    ", flush=True)
    if not faults:
        shutil.rmtree(folder)
    return not faults


def play(_stack, folder, options):
    with ThreadPoolExecutor(options.jobs) as pool:
        verdicts = pool.map(lambda number: run_case(folder / str(number), *options.cases[number]),
                            range(len(options.cases)))
        return [f"{','.join(case)} failed in {folder / str(number)}"
                for number, (case, has_passed) in enumerate(zip(options.cases, verdicts, strict=True))
                if not has_passed]


def main():
    parser = argparse.ArgumentParser(prog="tools/dev/trial admin", description=__doc__)
    parser.add_argument("--only", metavar="VALUES", default="", help="these servers and steps, separated by commas")
    parser.add_argument("--list", action="store_true", help="print the cases and run none")
    parser.add_argument("--jobs", type=int, default=4, metavar="N", help="cases at a time (default: 4)")
    options = parser.parse_args(namespace=argparse.Namespace(seed="none"))
    values = set(filter(None, options.only.split(",")))
    if unknown := values.difference(*CASES):
        parser.error(f"--only: no server or step is called {', '.join(sorted(unknown))}; see --list")
    wanted = [values.intersection(column) or column for column in zip(*CASES, strict=True)]
    options.cases = [(kind, name) for kind, name in CASES if kind in wanted[0] and name in wanted[1]]
    if not options.cases:
        parser.error("no case has these values; see --list")
    if options.list:
        return print(*map(",".join, options.cases), sep="\n")
    return run_trial(play, options, success=f"all {len(options.cases)} cases passed")


if __name__ == "__main__":
    sys.exit(main())
