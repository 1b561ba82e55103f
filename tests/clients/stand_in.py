"""stand_in.py python|node|java DIR: writes a package waybill-bin, laid out as a release's, for the pages to install.

The real one needs a build of its own. This one's script runs the next `waybill` on the PATH.
"""

import importlib
import io
import json
import sys
import tarfile
import zipfile
from pathlib import Path

NEXT_ON_PATH = """#!/usr/bin/env bash
while read -r program; do [ "$program" -ef "$0" ] || break; done < <(type -ap waybill)
exec "$program" "$@"
"""


def version() -> str:
    manifest = Path(__file__).resolve().parents[2] / "tools/clients/node/package.json"
    return str(json.loads(manifest.read_text(encoding="utf-8"))["version"])


def wheel(folder: Path, script: str) -> Path:
    name = f"waybill_bin-{version()}"
    # The script is not the only file of that name.
    files = {f"{name}.data/data/a/waybill": "", f"{name}.data/scripts/waybill": script,
             f"{name}.dist-info/METADATA": f"Metadata-Version: 2.1\nName: waybill-bin\nVersion: {version()}\n",
             f"{name}.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: false\nTag: py3-none-any\n",
             f"{name}.dist-info/RECORD": ""}
    files[f"{name}.dist-info/RECORD"] = "".join(f"{path},,\n" for path in files)
    with zipfile.ZipFile(folder / f"{name}-py3-none-any.whl", "w") as archive:
        for path, text in files.items():
            member = zipfile.ZipInfo(path)
            member.external_attr = 0o100755 << 16
            archive.writestr(member, text)
    return folder / f"{name}-py3-none-any.whl"


def tarball(folder: Path, script: str) -> Path:
    manifest = {"name": "waybill-bin", "version": version(), "bin": {"waybill": "bin/waybill"}}
    with tarfile.open(folder / f"waybill-bin-{version()}.tgz", "w:gz") as archive:
        for path, text in {"package.json": json.dumps(manifest), "bin/waybill": script}.items():
            member = tarfile.TarInfo(f"package/{path}")
            member.size, member.mode = len(text.encode()), 0o755
            archive.addfile(member, io.BytesIO(text.encode()))
    return folder / f"waybill-bin-{version()}.tgz"


def jar(folder: Path, script: str) -> Path:
    """Uses the release's own packer, so that the Java package is tested against the real index and POM."""
    sys.path.append(str(Path(__file__).resolve().parents[2] / "tools/packaging/release"))
    archives = importlib.import_module("archives")
    release = archives.Release(version(), "", 1_000_000_000)
    files = {"bin/waybill": archives.File(script.encode(), executable=True),
             "lib/waybill/zoneinfo/Etc/GMT+8": archives.File(b"a name that a URL may mangle")}
    for name, data in (archives.jar({"linux-amd64": files, "linux-arm64": files}, release), archives.pom(release)):
        (folder / name).write_bytes(data)
    return folder / f"waybill-bin-{version()}.jar"


if __name__ == "__main__":
    {"python": wheel, "node": tarball, "java": jar}[sys.argv[1]](Path(sys.argv[2]), NEXT_ON_PATH)
