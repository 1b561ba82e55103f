"""The portable program as a tarball, a wheel, an npm package, a jar and an image. Equal files give equal bytes."""

import base64
import gzip
import hashlib
import io
import json
import re
import tarfile
import time
import zipfile
import zlib
from dataclasses import dataclass
from pathlib import PurePosixPath

from portable import DOCUMENTS, HERE, File, Files

SUMMARY = "The waybill command: transactional outbox and event delivery"
LICENSE_NOTICE = f"{DOCUMENTS}/THIRD-PARTY"


@dataclass(frozen=True)
class Release:
    version: str
    commit: str
    time: int  # That of the commit, for all files.


def as_json(value: object) -> File:
    return File(json.dumps(value, indent=2).encode() + b"\n")


def under(folder: str, files: Files) -> Files:
    return {f"{folder}/{path}": file for path, file in files.items()}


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


def tarball(files: Files, release: Release, architecture: str) -> tuple[str, bytes]:
    name = f"waybill-{release.version}-linux-{architecture}"
    return f"{name}.tar.gz", packed(tar(under(name, files), release))


def wheel(files: Files, release: Release) -> tuple[str, bytes]:
    """Installs bin/, lib/ and share/ into the environment. No library of the system is used, so all tags hold."""
    name, platforms = f"waybill_bin-{release.version}", ("manylinux_2_17_x86_64", "musllinux_1_1_x86_64")
    members = {f"{name}.data/" + (f"scripts/{path[4:]}" if path.startswith("bin/") else f"data/{path}"): file
               for path, file in sorted(files.items())}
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


def npm_package(files: Files, release: Release) -> tuple[str, bytes]:
    """The package runs no script when it is installed, and Node.js does not stand between the user and the command."""
    manifest = {"name": "waybill-bin", "version": release.version, "description": SUMMARY,
                "license": f"SEE LICENSE IN {LICENSE_NOTICE}", "os": ["linux"], "cpu": ["x64"],
                "bin": {"waybill": "bin/waybill"}, "preferUnplugged": True}
    members = under("package", files | {"package.json": as_json(manifest)})
    return f"waybill-bin-{release.version}.tgz", packed(tar(members, release))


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


def dockerfile_says(instruction: str) -> str:
    """Both images start alike, so this one takes its settings from the last stage of the other's Dockerfile."""
    stage = (HERE.parent / "container/Dockerfile").read_text().partition("FROM scratch")[2]
    return str(re.findall(rf"^{instruction} (.*)", stage, re.MULTILINE)[0])


def image(files: Files, release: Release) -> tuple[str, bytes]:
    """An OCI image layout in a tar file, with the manifest.json by which Docker before version 25 loads it."""
    kind, tag = "application/vnd.oci.image", f"waybill:{release.version}"
    members: Files = {"oci-layout": as_json({"imageLayoutVersion": "1.0.0"})}

    def blob(media_type: str, data: bytes) -> dict[str, object]:
        digest = hashlib.sha256(data).hexdigest()
        members[f"blobs/sha256/{digest}"] = File(data)
        return {"mediaType": f"{kind}.{media_type}", "digest": f"sha256:{digest}", "size": len(data)}

    home, user = dockerfile_says("WORKDIR"), dockerfile_says("USER")
    accounts = {"etc/passwd": File(f"root:x:0:0::/:\nnobody:x:{user}::{home}:\n".encode()),
                "etc/group": File(f"root:x:0:\nnogroup:x:{user.partition(':')[2]}:\n".encode())}
    # The home's group is 0, which is the group of any other --user.
    folders = {home[1:]: (0o770, int(user.partition(":")[0])), "tmp": (0o1777, 0)}
    layer = tar(under("usr/local", files) | accounts, release, folders)
    config = {
        "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(release.time)),
        "architecture": "amd64",
        "os": "linux",
        "config": {
            "User": user, "WorkingDir": home, "Env": dockerfile_says("ENV").split(),
            "Entrypoint": json.loads(dockerfile_says("ENTRYPOINT")), "Cmd": json.loads(dockerfile_says("CMD")),
            "Volumes": {dockerfile_says("VOLUME"): {}}, "ExposedPorts": {dockerfile_says("EXPOSE") + "/tcp": {}},
            "Labels": {"org.opencontainers.image.version": release.version,
                       "org.opencontainers.image.revision": release.commit},
        },
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    blobs = blob("config.v1+json", as_json(config).data), blob("layer.v1.tar+gzip", packed(layer))
    manifest = {"schemaVersion": 2, "mediaType": f"{kind}.manifest.v1+json", "config": blobs[0], "layers": blobs[1:]}
    names = {"org.opencontainers.image.ref.name": release.version,
             "io.containerd.image.name": f"docker.io/library/{tag}"}
    entry = blob("manifest.v1+json", as_json(manifest).data) | {"annotations": names}
    members["index.json"] = as_json({"schemaVersion": 2, "mediaType": f"{kind}.index.v1+json", "manifests": [entry]})
    paths = ["blobs/" + str(one["digest"]).replace(":", "/") for one in blobs]
    members["manifest.json"] = as_json([{"Config": paths[0], "RepoTags": [tag], "Layers": paths[1:]}])
    return f"waybill-{release.version}-linux-amd64.oci.tar", tar(members, release)
