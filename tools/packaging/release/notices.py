"""What a release says of other people's work in it: licenses for people, and an SBOM for scanners."""

import json
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, urlencode

from .files import DOCUMENTS, HERE, SOURCE, File, Files, Release, ReleaseError, as_json, tree
from .sysroot import Bundled, Package, package_in, stem

SBOM = f"{DOCUMENTS}/sbom.cdx.json"
NOTICE = """\
Waybill is under the MIT license: see LICENSE. This archive also contains the following parts of Debian.
The libraries are unchanged, and you may replace them. Their copyright notices are in licenses/.
https://snapshot.debian.org/package/SOURCE/VERSION/ has the source code of each.

"""


@dataclass(frozen=True)
class Part:
    name: str
    license: str
    package: Package


def parts_of(libraries: Iterable[Path], bundled: Bundled, built_with: Path) -> list[Part]:
    """Refuses a library whose license nobody has read yet."""
    lines = (HERE / "licenses.txt").read_text().splitlines()
    listed = dict(line.split(maxsplit=1) for line in lines if line and not line.startswith("#"))
    files = sorted(libraries)
    if unknown := sorted({stem(file.name) for file in files} - set(listed)):
        raise ReleaseError(f"read the license of {', '.join(unknown)}, and add it to {HERE / 'licenses.txt'}")
    parts = [Part(file.name, listed[stem(file.name)], bundled.package_of(file)) for file in files]
    for name, terms in listed.items():
        root = {"+": built_with, "=": bundled.root}.get(name[0])
        if root and (root / "usr/share/doc" / name[1:]).exists():  # A device build lacks some.
            parts.append(Part(name[1:], terms, package_in(root, name[1:])))
    return parts


def component(package: Package, terms: str) -> dict[str, object]:
    """Debian files its advisories under the source package, which scanners read from the qualifier `upstream`."""
    qualifiers = urlencode({"arch": package.architecture, "upstream": f"{package.source}@{package.source_version}"})
    url = f"pkg:deb/debian/{quote(package.name)}@{quote(package.version, safe=':')}?{qualifiers}"
    return {"type": "library", "bom-ref": package.name, "supplier": {"name": "Debian"}, "name": package.name,
            "version": package.version, "purl": url, "licenses": [{"expression": terms}]}


def sbom(parts: list[Part], release: Release) -> File:
    components = {part.package.name: component(part.package, part.license) for part in parts}
    own = {"type": "application", "bom-ref": "waybill", "name": "waybill", "version": release.version,
           "licenses": [{"expression": "MIT"}], "pedigree": {"commits": [{"uid": release.commit}]}}
    return as_json({
        "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
        "metadata": {"timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(release.time)), "component": own},
        "components": [components[name] for name in sorted(components)],
        "dependencies": [{"ref": "waybill", "dependsOn": sorted(components)}],
    })


def commit_in(bill: Path) -> str:
    return str(json.loads(bill.read_text())["metadata"]["component"]["pedigree"]["commits"][0]["uid"])


def notices(parts: list[Part], release: Release) -> Files:
    files = tree(Path("/usr/share/common-licenses"), f"{DOCUMENTS}/licenses/common")
    notice = f"{NOTICE}{'PART':28}{'NOTICE':28}{'SOURCE VERSION':46}LICENSE\n"
    for part in parts:
        package = part.package
        files[f"{DOCUMENTS}/licenses/{package.name}"] = File(package.copyright)
        notice += f"{part.name:27} {package.name:27} {f'{package.source} {package.source_version}':45} {part.license}\n"
    return files | {f"{DOCUMENTS}/THIRD-PARTY": File(notice.encode()), SBOM: sbom(parts, release),
                    f"{DOCUMENTS}/LICENSE": File((SOURCE / "LICENSE").read_bytes())}
