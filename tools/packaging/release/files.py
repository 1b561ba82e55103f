"""What the parts of the packer share: files in memory, and the release that they belong to."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
SOURCE = HERE.parents[2]
LIBRARIES, DOCUMENTS = "lib/waybill", "share/doc/waybill"


class ReleaseError(Exception):
    pass


@dataclass(frozen=True)
class Release:
    version: str
    commit: str
    time: int  # That of the commit, for all files.


@dataclass(frozen=True)
class File:
    data: bytes
    executable: bool = False


Files = dict[str, File]  # By path. There are no links, because wheels and npm packages can't hold them.


def output(*words: str | Path) -> str:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


def as_json(value: object) -> File:
    return File(json.dumps(value, indent=2).encode() + b"\n")


def under(folder: str, files: Files) -> Files:
    return {f"{folder}/{path}": file for path, file in files.items()}


def tree(folder: Path, target: str, left_out: tuple[str, ...] = ()) -> Files:
    paths = (path.relative_to(folder) for path in folder.rglob("*") if path.is_file())
    return {f"{target}/{path}": File((folder / path).read_bytes()) for path in paths if path.parts[0] not in left_out}
