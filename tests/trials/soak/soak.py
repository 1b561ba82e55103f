#!/usr/bin/python3
"""The trial of the whole promise: producers, relays and receivers in cases that cover all pairs of their factors."""

import argparse
import os
import random
import shlex
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack
from pathlib import Path

from tests.trials.soak import audit
from tests.trials.soak.cases import VALUES, case_of, covering_cases, name_of
from tests.trials.soak.factors import FACTORS, LONG_CASES
from tests.trials.soak.logs import LOGS
from tests.trials.soak.processes import EMBEDDED, Abandoned
from tests.trials.soak.stores import ON_SERVERS
from tests.trials.soak.trial import Trial
from tests.support.testkit import NO_SYNC_OPTIONS, Server, kind_of

SERVERS = set(ON_SERVERS)
EXPLANATION = "The factors and their values, of which the first is the default:\n" + "".join(
    f"  {factor:<12}{values}\n" for factor, values in FACTORS.items()) + """
It starts the servers that it needs, unless WAYBILL_TEST_MYSQL and WAYBILL_TEST_POSTGRES have their URLs.
The log that a source follows is always that of a server which the trial has started.
Exit status: 0 all cases passed; 1 one failed, and its folder is kept; 2 wrong usage.

Examples:
  tools/dev/trial soak
  tools/dev/trial soak --waybill build/release/bin/waybill --seed 4711 --only mariadb,own-ids
  tools/dev/trial soak --seed 4711 --case device,both,kill --keep
  tools/dev/trial soak --previous /usr/bin/waybill --only two-relays
  tools/dev/trial soak --minutes 60
"""


def parser_of_arguments():
    parser = argparse.ArgumentParser(prog="tools/dev/trial soak", description=__doc__, epilog=EXPLANATION,
                                     allow_abbrev=False, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--waybill", default=os.environ.get("WAYBILL_COMMAND"), metavar="PATH",
        help="the command to run; without it tools/dev/trial builds one (default: $WAYBILL_COMMAND)")
    add("--previous", metavar="PATH",
        help="the command of the previous release, to be the second relay of each case that has two")
    add("--seed", type=int, default=os.environ.get("WAYBILL_TEST_SEED") or random.randrange(10**6), metavar="N",
        help="picks the cases and all chance in them, but not the timing (default: $WAYBILL_TEST_SEED, or a new one)")
    add("--case", action="append", metavar="VALUES", help="run this case instead; may be repeated")
    add("--only", metavar="VALUES", help="run the cases that have all of these values")
    add("--first", type=int, metavar="N", help="run the first N cases, which cover most pairs")
    add("--list", action="store_true", help="print the cases and run none")
    add("--minutes", type=float, default=0, metavar="N",
        help="a long run: a case for each store, one incident after another, and nothing may grow")
    add("--jobs", type=int, default=4, metavar="N", help="cases at a time (default: 4)")
    add("--lease", type=float, default=2, metavar="SECONDS", help="in cases that lose leases (default: 2)")
    add("--patience", type=float, default=5, metavar="SECONDS",
        help="how long a delivery may take beyond leases and delays (default: 5)")
    add("--pause-delay", type=float, default=0, metavar="SECONDS",
        help="how long a pause may take to hold, once its command has returned (default: 0)")
    add("--given-servers", action="store_true",
        help="start no server for stores: WAYBILL_TEST_MYSQL and WAYBILL_TEST_POSTGRES have to name them")
    add("--keep", action="store_true", help="keep the folders of all cases, with their logs")
    return parser


def arguments():
    parser = parser_of_arguments()
    options = parser.parse_args()
    if options.minutes < 0 or min(options.jobs, options.lease, options.patience) <= 0:
        parser.error("--minutes, --jobs, --lease and --patience have to be more than 0")
    try:
        names = options.case or (LONG_CASES if options.minutes else None)
        cases = [case_of(name) for name in names] if names else covering_cases(options.seed)
    except ValueError as error:
        parser.error(str(error))
    wanted = set(options.only.split(",") if options.only else [])
    options.cases = [case for case in cases if wanted <= case][:options.first]
    if not options.cases:
        parser.error("no case has these values" if wanted.difference(*VALUES) == set() else "--only: unknown value")
    if not options.list:
        if not options.waybill or not shutil.which(options.waybill):
            parser.error("--waybill PATH is to be the waybill command")
        options.waybill = str(Path(shutil.which(options.waybill)).resolve())
        if options.previous:
            if not shutil.which(options.previous):
                parser.error("--previous PATH is to be a waybill command")
            options.previous = str(Path(shutil.which(options.previous)).resolve())
        if any("embedded" in case for case in options.cases) and not Path(options.waybill).with_name(EMBEDDED).exists():
            parser.error(f"{EMBEDDED} is not beside the command; build it, or say --only command")
    return options


def start_server(kind, folder, stack, *more):
    """Returns its URL. `more` are further options of the server."""
    folder.chmod(0o711)  # Root's PostgreSQL runs as another user.
    stack.callback(shutil.rmtree, folder / kind, ignore_errors=True)
    return Server.of(stack, kind, *NO_SYNC_OPTIONS[kind], *more, folder=folder / kind).install().start().url


def find_servers(options, folder, stack):
    """The URLs by kind, and by the name of a log. A given server has no log, and a private one serves for both."""
    servers = {kind_of(url): url for url in os.environ.get("WAYBILL_TEST_MYSQL", "").split()}
    if url := os.environ.get("WAYBILL_TEST_POSTGRES"):
        servers["postgres"] = url
    may_skip = bool(servers) and not os.environ.get("CI")  # That is `tools/test --without-mysql9`, which says the same.
    for log, (kind, more) in LOGS.items():
        if not any(log in case for case in options.cases):
            continue
        if options.given_servers and may_skip and kind not in servers:
            print(f"Not tested: {log}")
            options.cases = [case for case in options.cases if log not in case]
            continue
        servers[log] = start_server(kind, folder, stack, *more)
        if not options.given_servers:
            servers.setdefault(kind, servers[log])
    for kind in sorted(SERVERS.intersection(set().union(*options.cases)) - servers.keys()):
        if not options.given_servers:
            url = start_server(kind, folder, stack)
            servers[kind if kind == "postgres" else kind_of(url)] = url
        elif may_skip:
            print(f"Not tested: {kind}")
            options.cases = [case for case in options.cases if kind not in case]
        else:
            sys.exit(f"WAYBILL_TEST_MYSQL and WAYBILL_TEST_POSTGRES name no server of the kind {kind}")
    return servers


def command_for(case, options):
    words = ["tools/dev/trial", "soak", "--waybill", options.waybill, "--seed", options.seed, "--case", name_of(case)]
    words += ["--previous", options.previous] if options.previous else []
    for name in ("minutes", "lease", "patience", "pause_delay"):
        if getattr(options, name) != parser_of_arguments().get_default(name):
            words += [f"--{name.replace('_', '-')}", f"{getattr(options, name):g}"]
    return shlex.join(map(str, words))


def failure_report(trial, findings):
    """The first finding of each check, and the story of one event."""
    counts = Counter(finding.check for finding in findings)
    firsts = [next(finding for finding in findings if finding.check == check) for check in counts]
    lines = [f"{finding.check} ({counts[finding.check]}): {finding.text}" for finding in firsts]
    if number := next((finding.number for finding in firsts if finding.number), None):
        lines += [f"the story of {number}:", *audit.story(trial.ledger, number)]
    return [*lines, f"seed {trial.options.seed}, logs in {trial.folder}", command_for(trial.case, trial.options)]


def run_case(case, options, folder, servers, interrupted):
    """Returns "passed" or "FAILED", and the text to print."""
    folder.mkdir()
    started = time.monotonic()
    trial = Trial(case, options, folder, servers, interrupted)
    try:
        findings = trial.run()
    except Abandoned:
        findings = trial.findings
    except Exception:
        findings = [*trial.findings, audit.Finding("trial", traceback.format_exc())]
    verdict = "FAILED" if findings else "passed"
    lines = failure_report(trial, findings) if findings else []
    if options.minutes:
        lines.append(str(trial.gauges))
    if not options.keep and (not findings or interrupted.is_set()):
        shutil.rmtree(folder)
    head = f"{verdict:<6} {time.monotonic() - started:5.1f} s {len(trial.ledger.events):5} events  {name_of(case)}"
    return verdict, "\n    ".join([head, *lines])


def run_all(options, folder):
    verdicts, interrupted = Counter(), threading.Event()
    with ExitStack() as stack:
        servers = find_servers(options, folder, stack)
        pool = ThreadPoolExecutor(options.jobs)
        stack.callback(pool.shutdown, cancel_futures=True)
        stack.callback(interrupted.set)
        for number in (signal.SIGINT, signal.SIGTERM):  # A second signal would leave processes behind.
            stack.callback(signal.signal, number, signal.SIG_IGN)
        for future in as_completed(pool.submit(run_case, case, options, folder / str(index), servers, interrupted)
                                   for index, case in enumerate(options.cases)):
            verdict, text = future.result()
            verdicts[verdict] += 1
            print(text, flush=True)
    return verdicts


def main():
    options = arguments()
    if options.list:
        for case in options.cases:
            print(name_of(case))
        return
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder, started = Path(tempfile.mkdtemp(prefix="waybill-soak.")), time.monotonic()
    print(f"{len(options.cases)} cases with seed {options.seed}, in {folder}", flush=True)
    try:
        verdicts = run_all(options, folder)
    except KeyboardInterrupt:
        sys.exit("interrupted")
    finally:
        if not any(folder.iterdir()):
            folder.rmdir()
    print(f"{verdicts['passed']} passed, {verdicts['FAILED']} failed "
          f"with seed {options.seed} in {time.monotonic() - started:.0f} s")
    sys.exit(1 if verdicts["FAILED"] else 0)


if __name__ == "__main__":
    main()
