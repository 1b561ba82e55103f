"""stand_in.py python|node|java DIR: writes a package waybill-bin, laid out as a release's, for the pages to install.

The real one needs a build of its own. This one's script runs the next `waybill` on the PATH.
"""

import json
import sys
from pathlib import Path

from tests import ROOT
from tools.packaging.release import archives
from tools.packaging.release.files import File, Release

# npm's command is a script that leads back to this one.
NEXT_ON_PATH = """#!/usr/bin/env bash
while read -r program; do [[ $program -ef $0 || $program == */node_modules/* ]] || break; done < <(type -ap waybill)
exec "$program" "$@"
"""
MANIFEST = ROOT / "tools/clients/node/package.json"
RELEASE = Release(json.loads(MANIFEST.read_text(encoding="utf-8"))["version"], "", 1_000_000_000)


def programs(script):
    files = {"bin/waybill": File(script.encode(), executable=True),
             "lib/waybill/waybill": File(b"another file of that name"),
             "lib/waybill/zoneinfo/Etc/GMT+8": File(b"a name that a URL may mangle")}
    return {"linux-amd64": files, "linux-arm64": files}


def written(folder, name, data):
    (folder / name).write_bytes(data)
    return folder / name


def wheel(folder, script):
    return written(folder, *archives.wheel(programs(script)["linux-amd64"], RELEASE, "any"))


def tarball(folder, script):
    return written(folder, *archives.npm_package(programs(script), RELEASE))


def jar(folder, script):
    written(folder, *archives.pom(RELEASE))
    return written(folder, *archives.jar(programs(script), RELEASE))


if __name__ == "__main__":
    {"python": wheel, "node": tarball, "java": jar}[sys.argv[1]](Path(sys.argv[2]), NEXT_ON_PATH)
