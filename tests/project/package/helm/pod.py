"""Stands in for a kubelet: runs waybill as a pod's specification says, in a root that has nothing else."""

import base64
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.support.testkit import PATIENCE, eventually, run
from tests.support.testkit.prometheus import get

ENTRYPOINT = "/usr/local/bin/waybill"


def make_image(root, program):
    """The program and its libraries. Like the release's image, it has no shell."""
    libraries = re.findall(r"(/\S+) \(0x", run("ldd", program).stdout)
    for path, source in {ENTRYPOINT: program, **{path: path for path in libraries}}.items():
        (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, root / path[1:])
        (root / path[1:]).chmod(0o755)
    (root / "var/lib/waybill").mkdir(parents=True)
    return root


class Pod:
    """Its mounts stay, so the caller must have a mount namespace of its own. Only the volumes are writable."""

    def __init__(self, cluster, image, template):
        # The API server judges the pod by the namespace's Pod Security profile, and looks for its service account.
        pod = template | {"metadata": template["metadata"] | {"name": "relay"}}
        self.cluster, self.spec = cluster, cluster.send("POST", "pods?dryRun=All", pod)["spec"]
        [self.container] = self.spec["containers"]
        self.user = self.spec["securityContext"]
        self.folder = Path(tempfile.mkdtemp(dir=cluster.folder))
        self.root = shutil.copytree(image, self.folder / "root", copy_function=os.link)
        volumes = {volume["name"]: self._volume(volume) for volume in self.spec["volumes"]}
        self.update_files()
        mounts = {mount["mountPath"]: volumes[mount["name"]] for mount in self.container["volumeMounts"]}
        for path, source in {"/dev": "/dev", "/proc": "/proc", **mounts}.items():
            run("mount", "--bind", "--mkdir", source, self.root / path[1:])
        for container in self.spec.get("initContainers", []):
            assert container["volumeMounts"] == self.container["volumeMounts"]
            run(*self._command(container), *container["args"])
        with (self.folder / "log").open("w") as log:
            self.process = subprocess.Popen([*self._command(self.container), *self.container["args"]], stderr=log)

    def _volume(self, volume):
        folder = self.folder / volume["name"]
        if claim := volume.get("persistentVolumeClaim"):
            metadata = self.cluster.get(f"persistentvolumeclaims/{claim['claimName']}")["metadata"]
            assert "deletionTimestamp" not in metadata, "the claim was deleted"
            folder = self.cluster.folder / metadata["uid"]
        folder.mkdir(exist_ok=True)
        os.chown(folder, 0, self.user.get("fsGroup", 0))
        folder.chmod(0o2755 if "projected" in volume else 0o2775)
        return folder

    def _variables(self, container):
        variables = {}
        for source in container.get("envFrom", []):
            variables |= self._files_of({kind.removesuffix("Ref"): named for kind, named in source.items()})
        for one in container["env"]:
            secret = one.get("valueFrom", {}).get("secretKeyRef")
            variables[one["name"]] = self._files_of({"secret": secret})[secret["key"]] if secret else one["value"]
        return [f"{name}={value}" for name, value in variables.items()]

    def _command(self, container):
        return ["env", "-i", *self._variables(container), shutil.which("unshare"),
                f"--root={self.root}", f"--wd={container['workingDir']}", f"--setuid={self.user['runAsUser']}",
                f"--setgid={self.user['runAsGroup']}", ENTRYPOINT]

    def _files_of(self, source):
        if "secret" in source:
            data = self.cluster.get(f"secrets/{source['secret']['name']}")["data"]
            return {name: base64.b64decode(text).decode() for name, text in data.items()}
        return self.cluster.get(f"configmaps/{source['configMap']['name']}")["data"]

    def update_files(self):
        """As a kubelet does it: each file is a link through ..data, and only that link is replaced."""
        [volume] = (volume for volume in self.spec["volumes"] if "projected" in volume)
        folder = self.folder / volume["name"]
        version = Path(tempfile.mkdtemp(prefix="..", dir=folder))
        version.chmod(0o2755)
        for source in volume["projected"]["sources"]:
            for name, text in self._files_of(source).items():
                (version / name).write_text(text)
                (version / name).chmod(volume["projected"]["defaultMode"])
                if not (folder / name).is_symlink():
                    (folder / name).symlink_to(f"..data/{name}")
        (folder / "..next").symlink_to(version.name)
        (folder / "..next").replace(folder / "..data")

    def exec(self, *words):
        return run(*self._command(self.container), *words).stdout

    def get(self, endpoint):
        [port] = (port["containerPort"] for port in self.container["ports"] if port["name"] == endpoint["port"])
        return get(port, endpoint["path"])

    def logged(self):
        return (self.folder / "log").read_text()

    def wait_until(self, what, condition):
        def look():
            assert self.process.poll() is None, self.logged()
            return condition()

        eventually(look, lambda: f"{what}:\n{self.logged()}")

    def await_probe(self, kind, status):
        self.wait_until(f"{kind} {status}", lambda: self.get(self.container[f"{kind}Probe"]["httpGet"])[0] == status)

    def stop(self):
        self.process.terminate()
        return self.process.wait(PATIENCE)
