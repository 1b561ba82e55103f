"""The Debian packages that a release bundles, as tools/sysroot has unpacked them."""

import email
import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from .files import SOURCE, ReleaseError, output

TRIPLETS = {"amd64": "x86_64-linux-gnu", "arm64": "aarch64-linux-gnu", "armhf": "arm-linux-gnueabihf"}


@dataclass(frozen=True)
class Package:
    name: str
    version: str
    architecture: str
    source: str
    source_version: str
    copyright: bytes


def stem(name: str) -> str:
    """The name of a library without its version: libpgm for libpgm-5.3.so.0, and ld for the loader."""
    return re.split(r"-linux|-[\d.]+\.so|\.so", name)[0]


def package_in(root: Path, name: str) -> Package:
    """`root` is this system's, or a folder of tools/sysroot."""
    is_installed = root == Path("/")
    text = output("dpkg-query", "--status", name) if is_installed else (root / f"info/{name}.control").read_text()
    fields = email.message_from_string(text)
    source, _, version = fields.get("Source", name).rstrip(")").partition(" (")
    return Package(name, fields["Version"], fields["Architecture"], source, version or fields["Version"],
                   (root / "usr/share/doc" / name / "copyright").read_bytes())


class Bundled:
    def __init__(self, architecture: str) -> None:
        output(SOURCE / "tools/sysroot", "--bundled", architecture)
        self.triplet, self.root = TRIPLETS[architecture], SOURCE / f"build/bundled-{architecture}"
        self.folder = self.root / "usr/lib" / self.triplet
        self.owners = {self.root / path: listing.stem
                       for listing in self.root.glob("info/*.list") for path in listing.read_text().splitlines()}

    def library(self, pattern: str) -> Path:
        """Of the names of a library that match, the shortest is the one by which it is loaded."""
        if not (found := list(self.folder.glob(pattern))):
            raise ReleaseError(f"{self.folder} has no {pattern}; add its package to tools/sysroot")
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

    def package_of(self, file: Path) -> Package:
        return package_in(self.root, self.owners[file])
