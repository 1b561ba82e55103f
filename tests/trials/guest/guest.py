#!/usr/bin/python3
"""The trial of an application's ordinary life: what succeeds without Waybill succeeds with it, and every committed
event arrives, or `check` fails and says why."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections import Counter, namedtuple
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from tests.trials.guest.allowances import allowance_for
from tests.trials.guest.following import FollowedLife
from tests.trials.guest.hosts import ON_SERVERS, PATIENCE, Replicating, find_servers
from tests.trials.guest.life import Life
from tests.trials.guest.parts import PARTS
from tests.trials.guest.steps import STEPS

Case = namedtuple("Case", "store table step way")
CASES = [Case(store, table, name, way) for name, step in STEPS.items() for store in step.stores.split()
         for table in step.tables.split() for way in ("poll", "log") if (store, way) != ("sqlite", "log")]
EXPLANATION = """A case is a store, a table, a step and a way, which is poll or log; --list prints them.
It starts the servers that it needs. Those that it polls may be given in WAYBILL_TEST_MYSQL and WAYBILL_TEST_POSTGRES.
Exit status: 0 all cases passed; 1 one failed, and its folder is kept; 2 wrong usage.

Examples:
  tools/dev/trial guest
  tools/dev/trial guest --waybill build/release/bin/waybill --only postgres,no-status
  tools/dev/trial guest --only mariadb,mysql9,dump,swap
"""


def chosen(cases, values):
    """Several values of one kind are alternatives."""
    for kind in Case._fields:
        if wanted := values & {getattr(case, kind) for case in CASES}:
            cases = [case for case in cases if getattr(case, kind) in wanted]
    return cases


def arguments():
    parser = argparse.ArgumentParser(prog="tools/dev/trial guest", description=__doc__, epilog=EXPLANATION,
                                     allow_abbrev=False, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--waybill", default=os.environ.get("WAYBILL_COMMAND"), metavar="PATH",
        help="the command to run; without it tools/dev/trial builds one (default: $WAYBILL_COMMAND)")
    add("--only", metavar="VALUES", help="run the cases with these stores, tables, steps and ways, separated by commas")
    add("--part", choices=PARTS, help="run the cases that ctest or tools/versions-trial runs")
    add("--list", action="store_true", help="print the cases and run none")
    add("--jobs", type=int, default=4, metavar="N", help="cases at a time (default: 4)")
    add("--patience", type=float, default=PATIENCE, metavar="SECONDS",
        help=f"how long a case waits for its events before it fails (default: {PATIENCE})")
    add("--given-servers", action="store_true",
        help="start servers only for replication: WAYBILL_TEST_MYSQL and WAYBILL_TEST_POSTGRES name the others")
    options = parser.parse_args()
    if min(options.jobs, options.patience) <= 0:
        parser.error("--jobs and --patience have to be more than 0")
    values = set(options.only.split(",") if options.only else [])
    if unknown := values.difference(*CASES):
        parser.error(f"--only: no store, table, step or way is called {', '.join(sorted(unknown))}; see --list")
    cases = CASES
    if options.part:
        lines = [set(line.split(",")) for line in PARTS[options.part]]
        cases = [case for line in lines for case in chosen(CASES, line if "log" in line else line | {"poll"})]
    options.cases = chosen(cases, values)
    if not options.cases:
        parser.error("no case has these values; see --list")
    if not options.list:
        if not options.waybill or not shutil.which(options.waybill):
            parser.error("--waybill PATH is to be the waybill command")
        options.waybill = str(Path(shutil.which(options.waybill)).resolve())
    return options


def run_case(case, options, folder, server, replicating):
    """Returns the verdict, and the lines that explain it."""
    for name, has_waybill in (("without", False), ("with", True)):
        (folder / name).mkdir(parents=True)
        way, allowance = (FollowedLife, None) if case.way == "log" else (Life, allowance_for(case))
        life = way(case, STEPS[case.step], allowance, options, folder / name, has_waybill)
        try:
            life.live(server, replicating)
        except Exception as error:
            text = str(error) if isinstance(error, AssertionError) else traceback.format_exc()
            return "FAILED", [*f"{name} Waybill: {text}".splitlines(), f"logs in {folder / name}"]
    shutil.rmtree(folder)
    return ("allowed", [life.allowance.reason]) if life.allowance else ("passed", [])


def run_all(options, folder):
    verdicts = Counter()
    with ExitStack() as stack:
        polled = argparse.Namespace(**vars(options) | {"cases": [case for case in options.cases if case.way == "poll"]})
        servers = find_servers(polled, folder, stack)
        replicating = {kind: Replicating(kind, stack.enter_context(ExitStack())) for kind in ON_SERVERS}
        pool = ThreadPoolExecutor(options.jobs)
        stack.callback(pool.shutdown, cancel_futures=True)
        for number in (signal.SIGINT, signal.SIGTERM):  # A second signal would leave processes behind.
            stack.callback(signal.signal, number, signal.SIG_IGN)
        results = pool.map(lambda case: run_case(case, options, folder / ",".join(case), servers.get(case.store),
                                                 replicating.get(case.store)), options.cases)
        for case, (verdict, lines) in zip(options.cases, results, strict=True):
            verdicts[verdict] += 1
            print(f"{verdict:<7} {','.join(case)}", *lines, sep="\n    ", flush=True)
    return verdicts


def main():
    options = arguments()
    if options.list:
        print(*map(",".join, options.cases), sep="\n")
        return
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder, started = Path(tempfile.mkdtemp(prefix="waybill-guest.")), time.monotonic()
    try:
        verdicts = run_all(options, folder)
    except KeyboardInterrupt:
        sys.exit("interrupted")
    finally:
        if not any(folder.iterdir()):
            folder.rmdir()
    print(f"{verdicts['passed']} passed, {verdicts['allowed']} are exceptions, {verdicts['FAILED']} failed "
          f"in {time.monotonic() - started:.0f} s")
    sys.exit(1 if verdicts["FAILED"] else 0)


if __name__ == "__main__":
    main()
