"""The files of the portable program: the command of a build, and all that it loads from Debian."""

import gzip
import re
import subprocess
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
SOURCE = HERE.parents[2]
LIBRARIES, DOCUMENTS = "lib/waybill", "share/doc/waybill"

TRIPLETS = {"amd64": "x86_64-linux-gnu", "arm64": "aarch64-linux-gnu", "armhf": "arm-linux-gnueabihf"}
# The command loads these when a URL asks for them, so only its text names them.
ON_DEMAND = "librdkafka", "librabbitmq", "libnats", "libmosquitto", "libzmq"
# These libraries load the modules in a folder of theirs.
MODULES = {"libmariadb": "libmariadb3/plugin", "libcrypto": "ossl-modules"}

NOTICE = """\
Waybill is under the MIT license: see LICENSE. This archive also contains the following parts of {system}.
The libraries in lib/waybill are unchanged, and you may replace them. Their copyright notices are in licenses/.
https://snapshot.debian.org/package/SOURCE/VERSION/ has the source code of each.

"""


class ReleaseError(Exception):
    pass


@dataclass(frozen=True)
class File:
    data: bytes
    executable: bool = False


Files = dict[str, File]  # By path. There are no links, because wheels and npm packages can't hold them.


def output(*words: str | Path) -> str:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


def stem(name: str) -> str:
    """The name of a library without its version: libldap for libldap-2.5.so.0, and ld for the loader."""
    return re.split(r"-linux|-[\d.]+\.so|\.so", name)[0]


def listed_licenses() -> dict[str, str]:
    lines = (HERE / "licenses.txt").read_text().splitlines()
    return dict(line.split(maxsplit=1) for line in lines if line and not line.startswith("#"))


class Debian:
    """The libraries that a build was linked with: this system's, or those of a cross build's sysroot."""

    def __init__(self, architecture: str, root: Path) -> None:
        self.triplet, self.root = TRIPLETS[architecture], root
        self.folder = root / "usr/lib" / self.triplet

    def library(self, pattern: str) -> Path:
        """Of the names of a library that match, the shortest is the one by which it is loaded."""
        found = [*self.folder.glob(pattern), *(self.root / "lib" / self.triplet).glob(pattern)]
        if not found:
            raise ReleaseError(f"{self.folder} has no {pattern}")
        return min(found, key=lambda path: len(path.name))

    def with_needed(self, files: Iterable[Path]) -> dict[str, Path]:
        """Returns these files and the libraries that they need, by name. Unlike ldd, this reads any architecture."""
        found: dict[str, Path] = {}
        waiting = list(files)
        while waiting:
            if (file := waiting.pop()).name not in found:
                found[file.name] = file
                waiting += map(self.library, re.findall(r"\(NEEDED\).*\[(.+)\]", output("readelf", "--dynamic", file)))
        return found

    def stripped(self, program: Path) -> File:
        with tempfile.NamedTemporaryFile() as copy:
            output(f"{self.triplet}-strip", "-o", copy.name, program)
            return File(Path(copy.name).read_bytes(), executable=True)

    def origin(self, package: str) -> tuple[str, bytes]:
        """Returns the package's source with its version, and its copyright notice."""
        documents = self.root / "usr/share/doc" / package
        if self.root == Path("/"):
            source = output("dpkg-query", "--show", "--showformat=${source:Package} ${source:Version}\n", package)
        else:  # A sysroot has no database of packages.
            changes = gzip.decompress((documents / "changelog.Debian.gz").read_bytes()).decode(errors="replace")
            source = re.sub(r" \((.*?)\).*", r" \1", changes, count=1)
        return source.partition("\n")[0], (documents / "copyright").read_bytes()


def packages_of(libraries: Iterable[str]) -> dict[str, str]:
    """A sysroot is of this system's release, so its libraries belong to packages of the same names."""
    here = {name: "libc.so.6" if stem(name) == "ld" else name for name in sorted(libraries)}
    lines = output("dpkg-query", "--search", *(f"*/lib/{TRIPLETS['amd64']}/{name}" for name in here.values()))
    owners = {line.rpartition("/")[2]: line.partition(":")[0] for line in lines.splitlines()}
    return {name: owners[file] for name, file in here.items()}


def tree(folder: Path, target: str, left_out: tuple[str, ...]) -> Files:
    paths = (path.relative_to(folder) for path in folder.rglob("*") if path.is_file())
    return {f"{target}/{path}": File((folder / path).read_bytes()) for path in paths if path.parts[0] not in left_out}


def licenses(debian: Debian, libraries: Iterable[str]) -> Files:
    """Refuses a library whose license nobody has read yet."""
    listed, host = listed_licenses(), Debian("amd64", Path("/"))
    if unknown := sorted({stem(name) for name in libraries} - set(listed)):
        raise ReleaseError(f"read the license of {', '.join(unknown)}, and add it to {HERE / 'licenses.txt'}")
    parts = [(name, listed[stem(name)], package, debian) for name, package in packages_of(libraries).items()]
    parts += [(name[1:], terms, name[1:], host) for name, terms in listed.items() if name.startswith("+")]
    files = tree(Path("/usr/share/common-licenses"), f"{DOCUMENTS}/licenses/common", ())
    notice = NOTICE.format(system="Debian " + Path("/etc/debian_version").read_text().strip())
    notice += f"{'PART':28}{'NOTICE':28}{'SOURCE VERSION':46}LICENSE\n"
    for name, terms, package, system in parts:
        source, text = system.origin(package)
        files[f"{DOCUMENTS}/licenses/{package}"] = File(text)
        notice += f"{name:27} {package:27} {source:45} {terms}\n"
    files[f"{DOCUMENTS}/THIRD-PARTY"] = File(notice.encode())
    files[f"{DOCUMENTS}/LICENSE"] = File((SOURCE / "LICENSE").read_bytes())
    return files


def portable_files(build: Path, debian: Debian) -> Files:
    """The build must have made the target waybill_portable."""
    own = {"bin/waybill": build / "bin/waybill_launcher", f"{LIBRARIES}/waybill": build / "bin/waybill",
           f"{LIBRARIES}/libwaybill-defaults.so": build / "bin/libwaybill-defaults.so"}
    files = {name: debian.stripped(path) for name, path in own.items()}
    program = files[f"{LIBRARIES}/waybill"].data
    on_demand = [debian.library(f"{name}.so.*") for name in ON_DEMAND if f"{name}.so".encode() in program]
    libraries = debian.with_needed([*own.values(), *on_demand])
    folders = [debian.folder / MODULES[stem(name)] for name in libraries if stem(name) in MODULES]
    modules = [path for folder in folders for path in folder.glob("*.so")]
    libraries |= debian.with_needed(modules)
    for path in (*own.values(), *modules):
        del libraries[path.name]

    # The launcher knows the loader as ld.so on every architecture. libc finds the running loader by its soname.
    files |= {f"{LIBRARIES}/{'ld.so' if stem(name) == 'ld' else name}": File(path.read_bytes())
              for name, path in libraries.items()}
    files |= {f"{LIBRARIES}/modules/{path.name}": File(path.read_bytes()) for path in modules}
    files |= tree(debian.folder / "gconv", f"{LIBRARIES}/gconv", ("gconv-modules.cache",))
    files |= tree(Path("/usr/share/zoneinfo"), f"{LIBRARIES}/zoneinfo", ("localtime", "posix", "right"))
    # Not /etc/ssl, which also has the authorities that were added on this machine.
    authorities = sorted(Path("/usr/share/ca-certificates/mozilla").glob("*.crt"))
    files[f"{LIBRARIES}/ca-certificates.crt"] = File(b"\n".join(path.read_bytes() for path in authorities))
    return files | licenses(debian, libraries)
