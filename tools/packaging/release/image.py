"""The portable program as a container image: an OCI image layout in a tar file."""

import hashlib
import json
import re
import time

from .archives import packed, tar
from .files import HERE, File, Files, Release, as_json, under

KIND = "application/vnd.oci.image"
Descriptor = dict[str, object]


def dockerfile_says(instruction: str) -> str:
    """Both images start alike, so this one takes its settings from the last stage of the other's Dockerfile."""
    stage = (HERE.parent / "container/Dockerfile").read_text().partition("FROM scratch")[2]
    return str(re.findall(rf"^{instruction} (.*)", stage, re.MULTILINE)[0])


def add_blob(members: Files, media_type: str, data: bytes) -> Descriptor:
    digest = hashlib.sha256(data).hexdigest()
    members[f"blobs/sha256/{digest}"] = File(data)
    return {"mediaType": f"{KIND}.{media_type}", "digest": f"sha256:{digest}", "size": len(data)}


def index_of(manifests: list[Descriptor]) -> File:
    return as_json({"schemaVersion": 2, "mediaType": f"{KIND}.index.v1+json", "manifests": manifests})


def config_and_layer(files: Files, release: Release, architecture: str) -> tuple[bytes, bytes]:
    home, user = dockerfile_says("WORKDIR"), dockerfile_says("USER")
    accounts = {"etc/passwd": File(f"root:x:0:0::/:\nnobody:x:{user}::{home}:\n".encode()),
                "etc/group": File(f"root:x:0:\nnogroup:x:{user.partition(':')[2]}:\n".encode())}
    # The home's group is 0, which is the group of any other --user.
    folders = {home[1:]: (0o770, int(user.partition(":")[0])), "tmp": (0o1777, 0)}
    layer = tar(under("usr/local", files) | accounts, release, folders)
    config = {
        "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(release.time)),
        "architecture": architecture,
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
    return as_json(config).data, packed(layer)


def image(programs: dict[str, Files], release: Release) -> tuple[str, bytes]:
    """Takes the files by architecture. Several architectures get one name, by an index of their own."""
    tag = f"waybill:{release.version}"
    members: Files = {"oci-layout": as_json({"imageLayoutVersion": "1.0.0"})}
    entries = []
    for architecture, files in sorted(programs.items()):
        config, layer = config_and_layer(files, release, architecture)
        blobs = add_blob(members, "config.v1+json", config), add_blob(members, "layer.v1.tar+gzip", layer)
        manifest = as_json({"schemaVersion": 2, "mediaType": f"{KIND}.manifest.v1+json", "config": blobs[0],
                            "layers": blobs[1:]})
        platform = {"os": "linux", "architecture": architecture}
        entries.append(add_blob(members, "manifest.v1+json", manifest.data) | {"platform": platform})
    if len(entries) == 1:
        # Docker without containerd's image store reads this file, which can't tell architectures apart.
        paths = ["blobs/" + str(one["digest"]).replace(":", "/") for one in blobs]
        members["manifest.json"] = as_json([{"Config": paths[0], "RepoTags": [tag], "Layers": paths[1:]}])
        entry, suffix = entries[0], f"-{architecture}"
    else:
        entry, suffix = add_blob(members, "index.v1+json", index_of(entries).data), ""
    names = {"org.opencontainers.image.ref.name": release.version,
             "io.containerd.image.name": f"docker.io/library/{tag}"}
    members["index.json"] = index_of([entry | {"annotations": names}])
    return f"waybill-{release.version}-linux{suffix}.oci.tar", tar(members, release)
