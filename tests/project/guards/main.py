"""Takes a seeded sample of guards out of the product, one at a time, and lists those that no test notices."""

import argparse
import hashlib
import json
import os
import random
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from pathlib import Path

from tests import ROOT
from tests.project.guards.finder import Guard, find_guards, with_switches
from tests.project.guards.runner import Test, Trace, tests_of, trace, verdict

TREE = ROOT / "build/guards/tree"
TRACES = ROOT / "build/guards/traces.json"
JOBS = 2 * (os.cpu_count() or 1)
# Each has its name in subjects.txt, and the command that installs it.
SERVERS = {"mariadb": ("mysql", ["tools/mysql-server", "install", "mariadb"]),
           "postgres": ("postgres", ["tools/postgres-server", "install"])}
SUBJECTS = {Path(folder).name: (needs.split(","), targets.split(","))
            for line in (ROOT / "tests/subjects.txt").read_text().splitlines() if not line.startswith("#")
            for folder, _, needs, targets in [line.split()]}
EXPLANATION = """\
A guard is the condition of an `if` that leaves by return, continue, break or throw, or one side of its `||`.

The command builds a copy of the tree in build/guards, in which every guard of the paths has a switch. It runs the
quick tests once to see which guards apply in which test, and then for each guard only those tests. Another seed needs
neither step again.

Exit status: 0 all were noticed; 1 some were not; 2 wrong usage.

Examples:
  tools/dev/guards core/src transports/src/source --seed 7
  tools/dev/guards core/src/engine/write_once --count 0 --subject engine
  tools/dev/guards core/src --only core/src/engine/flow/outage_watch.cpp:84
"""


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/dev/guards", description=__doc__, epilog=EXPLANATION,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("paths", nargs="+", type=Path, metavar="PATH", help="a folder or file of C++")
    add("--count", type=int, default=30, metavar="N", help="the size of the sample; 0 is all (default: 30)")
    add("--seed", type=int, default=1, metavar="N", help="chooses the sample (default: 1)")
    add("--only", action="append", metavar="PLACE", help="sample only this folder, file or FILE:LINE; may be repeated")
    add("--subject", action="append", choices=SUBJECTS, metavar="NAME",
        help="build and run only the quick tests of this subject; may be repeated")
    add("--seconds", type=float, default=120, metavar="N", help="stop trying a guard after this time (default: 120)")
    add("--built", action="store_true", help=argparse.SUPPRESS)  # The command calls itself beside the servers.
    options = parser.parse_args()
    if options.count < 0:
        parser.error("--count is 0 or more")
    for path in options.paths:
        if not path.exists() or not path.resolve().is_relative_to(ROOT):
            parser.error(f"{path} is no folder or file of this project")
    return options


def copy_tree(paths: list[Path]) -> tuple[list[Guard], str]:
    """Brings TREE up to date, and returns its guards and a digest of its code. Unchanged files keep their times."""
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT)
    guards = []
    digest = hashlib.sha256()
    for name in sorted(set(os.fsdecode(listed).split("\0"))):
        source, copy = ROOT / name, TREE / name
        if not source.is_file():
            continue
        content = source.read_bytes()
        if source.suffix in (".cpp", ".hpp") and any(source.is_relative_to(path.resolve()) for path in paths):
            found = find_guards(name, content.decode())
            content = with_switches(content.decode(), found, str(TREE / "tests/project/guards/switch.hpp")).encode()
            guards += found
        if source.suffix != ".md":
            digest.update(content)
        if not copy.exists() or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
        copy.chmod(source.stat().st_mode)
    return guards, digest.hexdigest()


def needs_of(subjects: list[str] | None) -> tuple[list[str], list[str]]:
    """The targets and the servers for these subjects' quick tests."""
    if not subjects:
        return ["quick_tests"], list(SERVERS)
    targets, needs = ["waybill_command"], []
    for subject in subjects:
        own_needs, own_targets = SUBJECTS[subject]
        needs += own_needs
        targets += [f"waybill_{subject}_tests" if word == "tests" else word
                    for word in own_targets if word not in ("command", "-")]
    return targets, [server for server, (need, _) in SERVERS.items() if need in needs]


def build(targets: list[str], servers: list[str]) -> None:
    for command in (*(SERVERS[server][1] for server in servers),
                    ["cmake", "--preset", "release", "-DWAYBILL_BUILD_TESTS=ON"],
                    ["cmake", "--build", "--preset", "release", "-j", str(JOBS // 2), "--target", *targets]):
        if subprocess.run(command, cwd=TREE, stdout=sys.stderr, check=False).returncode != 0:
            sys.exit(f"tools/dev/guards: `{' '.join(command)}` failed in {TREE}")


def traced_tests(subjects: list[str], digest: str, pool: ThreadPoolExecutor) -> list[tuple[Test, Trace]]:
    chosen = ["-L", f"^({'|'.join(subjects)})$"] if subjects else []
    tests = tests_of(TREE / "build/release", ["-L", "^quick$", "-LE", "^tidy$", *chosen])
    known = json.loads(TRACES.read_text()).get(digest, {}) if TRACES.exists() else {}
    new = [test for test in tests if test.name not in known]
    print(f"tools/dev/guards: running {len(new)} of {len(tests)} tests with all guards in place", file=sys.stderr)
    known |= {test.name: asdict(result) for test, result in zip(new, pool.map(trace, new), strict=True)}
    TRACES.write_text(json.dumps({digest: known}))
    for test in tests:
        if not known[test.name]["passed"]:
            print(f"tools/dev/guards: this test fails with all guards, and is left out: {test.name}", file=sys.stderr)
    return [(test, Trace(**known[test.name])) for test in tests]


def is_at(guard: Guard, place: str) -> bool:
    return place == f"{guard.path}:{guard.line}" or Path(guard.path).is_relative_to(place)


def main() -> int:
    options = arguments()
    guards, digest = copy_tree(options.paths)
    guards = [guard for guard in guards if not options.only or any(is_at(guard, place) for place in options.only)]
    if not guards:
        print("tools/dev/guards: there is no guard in these places", file=sys.stderr)
        return 2
    if not options.built:
        targets, servers = needs_of(options.subject)
        build(targets, servers)
        beside_servers = str(TREE / "tests/support/with_servers.sh")
        os.execv(beside_servers, [beside_servers, " ".join(servers), sys.executable, "-B", *sys.argv, "--built"])
    os.environ.update(WAYBILL_TEST_PERCENT="20", WAYBILL_TEST_SEED="1", RC_PARAMS="seed=1 noshrink=1",
                      PYTHONPATH=str(TREE))
    sample = random.Random(options.seed).sample(guards, min(options.count or len(guards), len(guards)))
    sample.sort(key=lambda guard: (guard.path, guard.begin))
    noticed = 0
    with ThreadPoolExecutor(JOBS) as pool:
        traced = traced_tests(options.subject, digest, pool)
        verdicts = pool.map(lambda guard: verdict(guard.number, traced, options.seconds), sample)
        for guard, (is_noticed, words) in zip(sample, verdicts, strict=True):
            noticed += is_noticed
            detail = words if is_noticed else f"{words}; WAYBILL_GUARD={guard.number}"
            print(f"{'noticed' if is_noticed else 'MISSED '} {guard}\n        {detail}", flush=True)
    print(f"{noticed} of {len(sample)} guards were noticed (seed {options.seed}, {len(guards)} guards in all)")
    return 0 if noticed == len(sample) else 1


if __name__ == "__main__":
    sys.exit(main())
