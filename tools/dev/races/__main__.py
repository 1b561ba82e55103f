"""Races Waybill against tuned Debezium, from an outbox table to Kafka with acks=all.

It fetches Debezium, Kafka and the databases, and runs private servers in TMPDIR. Use an idle machine.

contenders:
  debezium  in a standalone Kafka Connect, with the outbox event router, large batches and short waits
  straight  waybill relay --from LOG --store memory:
  file      the same with --store sqlite:FILE --create-tables
  polling   waybill init, and waybill relay on that table

A run starts a relay behind a backlog: payloads of 256 bytes, 10,000 aggregates, 100 events in a transaction. Once it
has caught up, it gets 50 events a second. Then each event must be in the topic, whole and in its aggregate's order.

figures, as medians of the rounds:
  settled      from the first event at the broker to the last one, or until the store has no unfinished row
  second half  of the backlog, by the broker's times. Debezium is judged by it. Its JVM is warm by then, unless the
               backlog is much smaller than the default
  CPU          until relay and database are quiet again; the relay's counts from the first event at the broker
  p50, p99     from the return of a commit to the broker's time, which has whole milliseconds
  ratios       medians of each round's ratio

Exit status: 0 all runs passed; 1 one failed; 2 wrong usage.
"""

import argparse
import os
import re
import signal
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from . import chart
from .broker import running_broker
from .contenders import DEBEZIUM_VERSION, NAMES
from .course import Course, Plan
from .databases import SERVERS
from .figures import PEER, Results
from .system import TOOLS, Failure, run, run_aloud, say


def between(least: int, most: int) -> Callable[[str], int]:
    def number(text: str) -> int:
        if not least <= int(text) <= most:
            raise argparse.ArgumentTypeError(f"must be from {least} to {most}")
        return int(text)

    return number


def contender_names(text: str) -> list[str]:
    if unknown := set(text.split(",")) - set(NAMES):
        raise argparse.ArgumentTypeError(f"'{min(unknown)}' is none of {', '.join(NAMES)}")
    return [name for name in NAMES if name in text.split(",")]


def output_file(text: str) -> Path:
    """Checked at once, and not after the race."""
    if Path(text).is_dir() or not os.access(Path(text).parent, os.W_OK):
        raise argparse.ArgumentTypeError(f"can't write {text}")
    return Path(text)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("tools/race", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    add = parser.add_argument
    add("--database", choices=SERVERS, help="default: both")
    add("--only", type=contender_names, default=list(NAMES), metavar="NAME,...", help="contenders (default: all)")
    # The limits come from the one file of a partition, and from PostgreSQL's slots.
    add("--events", type=between(1000, 10_000_000), default=400_000, metavar="N", help="the backlog (default: 400000)")
    add("--rounds", type=between(1, 25), default=3, metavar="N", help="default: 3")
    add("--steady", type=between(1, 600), default=6, metavar="SECONDS", help="at 50 events a second (default: 6)")
    add("--idle", action="store_true", help="count a polling relay's statements after a minute without events, once")
    add("--waybill", type=Path, metavar="PATH", help="the command (default: it is built in build/release)")
    add("--json", type=output_file, metavar="FILE", help="keep the figures of each round")
    add("--chart", type=output_file, metavar="FILE.svg", help="draw the rates")
    add("--replay", type=Path, metavar="FILE", help="run nothing, and take the figures from a file of --json")
    options = parser.parse_args()
    if options.idle and "polling" not in options.only:
        parser.error("--idle needs the contender polling")
    if options.waybill and not (options.waybill.is_file() and os.access(options.waybill, os.X_OK)):
        parser.error(f"--waybill: {options.waybill} is no program")
    return options


def build_waybill() -> Path:
    """A new build has no tests, so that it needs none of their packages. An existing one keeps its options."""
    build = TOOLS.parent / "build/release"
    run_aloud(TOOLS / "setup", "build")
    run_aloud("cmake", "--preset", "release",
              *([] if (build / "CMakeCache.txt").exists() else ["-DWAYBILL_BUILD_TESTS=OFF"]))
    run_aloud("cmake", "--build", "--preset", "release", "--target", "waybill_command")
    return build / "bin/waybill"


def prepare(options: argparse.Namespace, databases: list[str]) -> Plan:
    run_aloud(TOOLS / "setup", "race")
    run_aloud(TOOLS / "broker-server", "install", "kafka")
    for database in databases:
        SERVERS[database].install()
    jars = Path(run(TOOLS / "dev/debezium-jars", DEBEZIUM_VERSION)) if PEER in options.only else None
    waybill = options.waybill.resolve() if options.waybill else build_waybill()
    return Plan(options.only, options.events, options.rounds, options.steady, options.idle, waybill, jars)


def describe_setting(plan: Plan) -> str:
    models = re.findall(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return "; ".join([run(plan.waybill, "--version").splitlines()[0], f"Debezium {DEBEZIUM_VERSION}",
                      " of ".join([f"{len(os.sched_getaffinity(0))} cores", *models[:1]])])


def race(options: argparse.Namespace) -> Results:
    # Such variables would tune the relay, or lead a client to another server. The tools of the servers keep theirs.
    for name in list(os.environ):
        if re.match(r"PG|WAYBILL_(?!CACHE$|DEBIAN_MIRROR$|MYSQL_PREFIX$|POSTGRES_BINDIR$|KAFKA_SETTINGS$)", name):
            del os.environ[name]
    databases = [options.database] if options.database else list(SERVERS)
    plan = prepare(options, databases)
    results = Results(plan.events, describe_setting(plan))
    with tempfile.TemporaryDirectory(prefix="race-") as top, running_broker(Path(top, "kafka")) as broker:
        os.chmod(top, 0o711)  # Root's PostgreSQL runs as "nobody".
        broker.warm_up()
        for database in databases:
            with tempfile.TemporaryDirectory(dir=top) as folder:
                os.chmod(folder, 0o711)
                server = SERVERS[database](Path(folder, "server"))
                with server.running():
                    rounds = results.rounds[f"{server.title} {server.version()}"] = {}
                    for contender, figures in Course(plan, server, broker, Path(folder)).runs():
                        rounds.setdefault(contender, []).append(figures)
                        if figures:
                            say(f"{server.title}: {contender} settles {figures['settled']:,.0f} events a second, "
                                f"and has {figures['second_half']:,.0f} in the second half")
                        if options.json:  # after each run, so that an interrupted race leaves what it has
                            options.json.write_text(results.to_json())
    return results


def main() -> int:
    options = parse_arguments()
    results = Results.from_json(options.replay.read_text()) if options.replay else race(options)
    print(results.tables())
    if options.chart:
        options.chart.write_text(chart.draw(results))
    return 0 if all(all(rounds) for database in results.rounds.values() for rounds in database.values()) else 1


if __name__ == "__main__":
    for ending in signal.SIGTERM, signal.SIGHUP:  # The servers must be stopped then, too.
        signal.signal(ending, signal.default_int_handler)
    try:
        sys.exit(main())
    except (Failure, OSError) as failure:
        sys.exit(f"tools/race: {failure}")
    except KeyboardInterrupt:
        sys.exit(130)
