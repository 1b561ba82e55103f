"""The portable program as a tarball, a wheel, an npm package and a jar. Equal files give equal bytes."""

import base64
import gzip
import hashlib
import io
import tarfile
import time
import zipfile
import zlib
from pathlib import Path, PurePosixPath

from .files import DOCUMENTS, HERE, File, Files, Release, as_json, under

SUMMARY = "The waybill command: transactional outbox and event delivery"
LICENSE_NOTICE = f"{DOCUMENTS}/THIRD-PARTY"
# No library of the system is used, so the tags of both C libraries hold.
WHEEL_TAGS = {"amd64": ("manylinux_2_17_x86_64", "musllinux_1_1_x86_64"),
              "arm64": ("manylinux_2_17_aarch64", "musllinux_1_1_aarch64"), "any": ("any",)}


def tar(files: Files, release: Release, folders: dict[str, tuple[int, int]] | None = None) -> bytes:
    """`folders` adds folders with a mode and an owner."""
    parents = {str(parent) for path in [*files, *(folders or {})] for parent in PurePosixPath(path).parents} - {"."}
    folders = dict.fromkeys(parents, (0o755, 0)) | (folders or {})
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for path in sorted([*folders, *files]):
            entry = tarfile.TarInfo(path)
            entry.mtime = release.time
            if path in folders:
                entry.type, (entry.mode, entry.uid) = tarfile.DIRTYPE, folders[path]
                archive.addfile(entry)
            else:
                entry.mode, entry.size = 0o755 if files[path].executable else 0o644, len(files[path].data)
                archive.addfile(entry, io.BytesIO(files[path].data))
    return buffer.getvalue()


def packed(data: bytes) -> bytes:
    return gzip.compress(data, compresslevel=6, mtime=0)


def zipped(members: Files, release: Release) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for path, file in members.items():
            entry = zipfile.ZipInfo(path, time.gmtime(release.time)[:6])
            entry.external_attr = (0o100755 if file.executable else 0o100644) << 16
            archive.writestr(entry, file.data, zipfile.ZIP_DEFLATED)
    return buffer.getvalue()


def tarball(files: Files, release: Release, part: str) -> tuple[str, bytes]:
    name = f"waybill-{release.version}-linux-{part}"
    return f"{name}.tar.gz", packed(tar(under(name, files), release))


def files_in(path: Path) -> Files:
    """Reads what tarball() has made."""
    with tarfile.open(path, "r|gz") as archive:
        return {entry.name.partition("/")[2]: File(content.read(), executable=entry.mode == 0o755)
                for entry in archive if (content := archive.extractfile(entry))}


def wheel(files: Files, release: Release, architecture: str) -> tuple[str, bytes]:
    """Installs bin/, libexec/ and share/ into the environment. `pip install --target` would drop a folder lib/."""
    name, platforms = f"waybill_bin-{release.version}", WHEEL_TAGS[architecture]
    places = {"bin": "scripts", "lib": "data/libexec", "share": "data/share"}
    members: Files = {}
    for path, file in sorted(files.items()):
        top, _, rest = path.partition("/")
        members[f"{name}.data/{places[top]}/{rest}"] = file
    texts = {
        "METADATA": ["Metadata-Version: 2.1", "Name: waybill-bin", f"Version: {release.version}", f"Summary: {SUMMARY}",
                     f"License: MIT; for the bundled libraries see {LICENSE_NOTICE}"],
        "WHEEL": ["Wheel-Version: 1.0", "Generator: waybill", "Root-Is-Purelib: false",
                  *(f"Tag: py3-none-{platform}" for platform in platforms)],
    }
    members |= {f"{name}.dist-info/{path}": File("\n".join([*lines, ""]).encode()) for path, lines in texts.items()}
    record = ""
    for path, file in members.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(file.data).digest()).decode().rstrip("=")
        record += f"{path},sha256={digest},{len(file.data)}\n"
    members[f"{name}.dist-info/RECORD"] = File(f"{record}{name}.dist-info/RECORD,,\n".encode())
    return f"{name}-py3-none-{'.'.join(platforms)}.whl", zipped(members, release)


def npm_package(programs: dict[str, Files], release: Release) -> tuple[str, bytes]:
    """Takes the files by platform. The package names no `os` or `cpu`, which would fail `npm ci` on any other."""
    manifest = {"name": "waybill-bin", "version": release.version, "description": SUMMARY,
                "license": "SEE LICENSE IN THIRD-PARTY", "bin": {"waybill": "bin/waybill"}, "preferUnplugged": True}
    members = {"package.json": as_json(manifest),
               "THIRD-PARTY": File(f"Each platform's folder has its licenses in {LICENSE_NOTICE}.\n".encode()),
               "bin/waybill": File((HERE / "npm_command.sh").read_bytes(), executable=True)}
    for platform, files in programs.items():
        members |= under(platform, files)
    return f"waybill-bin-{release.version}.tgz", packed(tar(under("package", members), release))


def jar(programs: dict[str, Files], release: Release) -> tuple[str, bytes]:
    """Takes the files by platform. A class loader can neither list a folder nor tell a mode, so each has an index."""
    members = {"META-INF/MANIFEST.MF": File(b"Manifest-Version: 1.0\r\nAutomatic-Module-Name: waybill.bin\r\n\r\n")}
    for platform, unsorted in sorted(programs.items()):
        files = dict(sorted(unsorted.items()))
        lines = "".join(f"{zlib.crc32(file.data):08x} {'x' if file.executable else '-'} {path}\n"
                        for path, file in files.items())
        name = f"{release.version}-{hashlib.sha256(lines.encode()).hexdigest()[:16]}"
        members |= under(f"waybill-bin/{platform}", {"index": File(f"{name}\n{lines}".encode())} | files)
    return f"waybill-bin-{release.version}.jar", zipped(members, release)


def pom(release: Release) -> tuple[str, bytes]:
    """The jar depends on the client package, so that an application needs one dependency and gets matching versions."""
    return f"waybill-bin-{release.version}.pom", f"""\
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>waybill</groupId>
  <artifactId>waybill-bin</artifactId>
  <version>{release.version}</version>
  <description>{SUMMARY}</description>
  <licenses>
    <license>
      <name>MIT; for the bundled libraries see {LICENSE_NOTICE}</name>
    </license>
  </licenses>
  <dependencies>
    <dependency>
      <groupId>waybill</groupId>
      <artifactId>waybill</artifactId>
      <version>{release.version}</version>
    </dependency>
  </dependencies>
</project>
""".encode()
