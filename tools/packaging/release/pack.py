"""pack BUILD PART FOLDER: packs the portable program of that build. tools/release calls it, and names the parts."""

import re
import sys
from pathlib import Path

from . import archives
from .files import SOURCE, Files, Release, ReleaseError, output
from .image import image
from .notices import SBOM, commit_in
from .portable import portable_files, stripped
from .sysroot import Bundled

# The other parts are device builds, which lack too much for a developer or a server.
WHOLE = "amd64", "arm64"


def setting(build: Path, name: str) -> str:
    found = re.search(rf"^{name}:\w+=(.*)", (build / "CMakeCache.txt").read_text(), re.MULTILINE)
    return found[1] if found else ""


def packed_before(folder: Path, release: Release, but: str) -> dict[str, Files]:
    """Returns the whole programs of this commit that the folder has, by architecture."""
    programs = {}
    for architecture in set(WHOLE) - {but}:
        name = f"waybill-{release.version}-linux-{architecture}"
        if (bill := folder / f"{name}.cdx.json").exists():
            if commit_in(bill) == release.commit:
                programs[architecture] = archives.files_in(folder / f"{name}.tar.gz")
            else:
                print(f"tools/release: {name}.tar.gz is of another commit, so it is not in the npm package and the jar",
                      file=sys.stderr)
                (folder / f"waybill-{release.version}-linux.oci.tar").unlink(missing_ok=True)
    return programs


def for_all_platforms(programs: dict[str, Files], release: Release) -> list[tuple[str, bytes]]:
    """pip takes the empty wheel where no other fits, so that one list of requirements installs everywhere."""
    by_platform = {f"linux-{architecture}": files for architecture, files in programs.items()}
    made = [archives.npm_package(by_platform, release), archives.jar(by_platform, release), archives.pom(release),
            archives.wheel({}, release, "any")]
    return [*made, image(programs, release)] if len(programs) > 1 else made


def main(build: Path, part: str, folder: Path) -> None:
    commit, time = output("git", "-C", SOURCE, "log", "-1", "--format=%H %ct").split()
    release = Release(setting(build, "CMAKE_PROJECT_VERSION"), commit, int(time))
    bundled = Bundled(part.removesuffix("-device"))
    files = portable_files(build, bundled, Path(setting(build, "CMAKE_SYSROOT") or "/"), release)
    made = [archives.tarball(files, release, part),
            (f"waybill-{release.version}-linux-{part}.cdx.json", files[SBOM].data)]
    if part in WHOLE:
        launcher = {"bin/waybill": stripped(build / "bin/waybill_wheel_launcher", bundled)}
        made += [archives.wheel(files | launcher, release, part), image({part: files}, release)]
        made += for_all_platforms({part: files} | packed_before(folder, release, but=part), release)
    for name, data in made:
        (folder / name).write_bytes(data)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    try:
        main(Path(sys.argv[1]), sys.argv[2], Path(sys.argv[3]))
    except ReleaseError as error:
        sys.exit(f"tools/release: {error}")
