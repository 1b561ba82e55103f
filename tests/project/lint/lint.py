"""Runs each linter on its files among those that RELEASED does not have, moved or not. Called by tools/dev/lint."""

import json
import os
import re
import shlex
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

RELEASED = "45c62c0"
WORK = Path("build/lint")
DASHBOARD = "tools/waybill/dashboard/"
# A package's `run lint` checks its files, since it has the frameworks' types. Ruff and shellcheck still run here.
CLIENTS = tuple(f"{top}/clients/{name}/" for top in ("tools", "tests/integration")
                for name in ("java", "python", "node", "go"))


def git(*words: str) -> list[str]:
    return subprocess.check_output(["git", *words, "-z"], text=True).split("\0")[:-1]


def released_path(name: str) -> str:
    """Where a test or a contributors' script lay at that time, before they were sorted into kinds and tools/dev."""
    name = re.sub(r"^tests/(unit|stores|command|integration|trials|project)/", "tests/", name)
    return name.replace("tests/http_server/", "tests/server/").replace("tools/dev/", "tools/")


def new_files() -> list[str]:
    added = git("diff", RELEASED, "--name-only", "--find-renames", "-l0", "--diff-filter=A")
    # A released file of these folders is the same file in any subfolder, however much it has changed.
    for folder in (DASHBOARD, "core/", "backends/", "transports/"):
        released = {Path(name).name for name in git("ls-tree", "-r", "--name-only", RELEASED + ":" + folder)}
        added = [name for name in added if not (name.startswith(folder) and Path(name).name in released)]
    released = set(git("ls-tree", "-r", "--name-only", RELEASED))
    added = [name for name in added if released_path(name) not in released]
    return sorted(added + git("ls-files", "--others", "--exclude-standard"))


def language(name: str) -> str:
    """The usual suffix; of a script without one, that of its interpreter."""
    suffix = Path(name).suffix
    if not suffix and (script := re.match(rb"#!.*(sh|python3)\n", Path(name).read_bytes())):
        return ".sh" if script[1] == b"sh" else ".py"
    return {".hpp": ".cpp", ".mjs": ".js"}.get(suffix, suffix)


def flags_by_source() -> dict[str, tuple[str, ...]]:
    flags = {}
    for entry in json.loads(Path("build/release/compile_commands.json").read_text()):
        sources = [entry["file"]]
        if "/Unity/" in entry["file"]:
            sources = re.findall('#include "(.*)"', Path(entry["file"]).read_text())
        words = shlex.split(entry["command"])
        end = words.index("-o")
        if "waybill_mutated_" in words[end + 1]:  # It compiles the libraries again, beside copies of their headers.
            continue
        own = [word for word in words[1:end] if not word.startswith(("-W", "-O"))]
        # Two test programs may have the same flags, and helpers of the same name.
        if program := re.search(r"waybill_(\w+_tests|client_[a-z]+)", words[end + 1]):
            own.append(f"-DWAYBILL_LINTED={program[0]}")
        for source in sources:
            flags[source] = tuple(own)
    return flags


def clang_tidy(files: list[str]) -> Iterator[list[str]]:
    """A target's files as one unit, as they are built. What no target lists gets the flags of its nearest neighbour."""
    known = flags_by_source()
    units = defaultdict(list)
    for path in map(os.path.abspath, files):
        _, nearest = max((len(os.path.commonprefix([path, source])), source) for source in known)
        text = Path(path).read_text()
        stands_apart = path not in known or "/tools/examples/" in path
        is_own_program = (stands_apart and "int main(" in text) or "\nvoid check(std::string_view input)" in text
        # It defines the same functions as the rest of its folder.
        is_alternative = path.endswith("/left_out.cpp")
        units[known[nearest], path if is_own_program or is_alternative else ""].append(path)
    only = "|".join(re.escape(name) + "$" for name in files)
    # A neighbour may belong to a target that uses fewer of the libraries.
    public = [f"-I{Path(folder).resolve()}"
              for folder in (".", "core/include", "backends/include", "transports/include", "tests",
                             "tests/unit", "tests/stores", "tests/command", "tests/trials")]
    for number, ((flags, _), paths) in enumerate(units.items()):
        unit = WORK / f"unit_{number}.cpp"
        unit.write_text("".join(f'#include "{path}"\n' for path in paths))
        yield ["clang-tidy-14", "--quiet", f"--header-filter={only}", str(unit), "--", *flags, *public]


def tsc(files: list[str]) -> list[str]:
    """The dashboard's scripts import each other as from one folder, which only a project file can tell tsc."""
    options = {"noEmit": True, "allowJs": True, "checkJs": True, "strict": True, "target": "es2022", "module": "es2022",
               "types": [], "rootDirs": [str(folder.resolve()) for folder in Path(DASHBOARD).glob("**/")]}
    project = WORK / "tsconfig.json"
    project.write_text(json.dumps({"compilerOptions": options, "files": list(map(os.path.abspath, files))}))
    return ["tsc", "--project", str(project)]


def commands(files: list[str]) -> Iterator[list[str]]:
    yield from clang_tidy([name for name in files if language(name) == ".cpp"])
    for script in sorted(Path("tests/integration/clients").glob("*/run")):
        yield [str(script), "lint", os.path.abspath(f"build/clients/{script.parent.name}")]
    others = [name for name in files if not name.startswith(CLIENTS)]
    tests = ("tests/", "fuzz/", "tools/packaging/conan/test_package/")
    sources = [name for name in others if not name.startswith(tests) or name == "tests/project/lint/lint.py"]
    yield tsc([name for name in sources if language(name) == ".js"])
    for suffix, among, command in [
        (".sh", files, "shellcheck"),
        (".py", files, "ruff check --no-cache --line-length 120 --target-version py311 --select E,F,B,PLE"),
        (".py", sources, "mypy --strict --scripts-are-modules --no-namespace-packages --follow-imports silent "
                         f"--cache-dir {WORK}/mypy"),
        (".js", others, f"eslint --config {WORK}/eslint.config.mjs"),
    ]:
        if chosen := [name for name in among if language(name) == suffix]:
            yield command.split() + chosen


def passes(command: list[str]) -> bool:
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode == 0:
        return True
    # tsc can't be kept from checking the released files that new ones import.
    blamed = set(re.findall(r"^(\S+)\(\d+,\d+\): error TS", done.stdout, re.MULTILINE))
    if blamed and blamed.isdisjoint(new_files()):
        return True
    print(f"--- {command[0]}\n{done.stdout}", flush=True)
    return False


def main() -> int:
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(passes, commands(new_files())))
    print(f"lint: {results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
