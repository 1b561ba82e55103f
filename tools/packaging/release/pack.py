"""pack.py BUILD amd64|arm64|armhf FOLDER: packs the portable program of that build. Called by tools/release."""

import re
import sys
from pathlib import Path

import archives
from portable import SOURCE, Debian, ReleaseError, output, portable_files


def setting(build: Path, name: str) -> str:
    found = re.search(rf"^{name}:\w+=(.*)", (build / "CMakeCache.txt").read_text(), re.MULTILINE)
    return found[1] if found else ""


def main(build: Path, architecture: str, folder: Path) -> None:
    commit, time = output("git", "-C", SOURCE, "log", "-1", "--format=%H %ct").split()
    release = archives.Release(setting(build, "CMAKE_PROJECT_VERSION"), commit, int(time))
    files = portable_files(build, Debian(architecture, Path(setting(build, "CMAKE_SYSROOT") or "/")))
    made = [archives.tarball(files, release, architecture)]
    if architecture == "amd64":  # The others are device builds, which lack too much for a developer or a server.
        made += [pack(files, release) for pack in (archives.wheel, archives.npm_package, archives.image)]
        made += [archives.jar({f"linux-{architecture}": files}, release), archives.pom(release)]
    for name, data in made:
        (folder / name).write_bytes(data)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    try:
        main(Path(sys.argv[1]), sys.argv[2], Path(sys.argv[3]))
    except ReleaseError as error:
        sys.exit(f"tools/release: {error}")
