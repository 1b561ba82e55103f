"""The files of the portable program: the command of a build, and all that it loads."""

import tempfile
from pathlib import Path

from .files import LIBRARIES, File, Files, Release, output, tree
from .notices import notices, parts_of
from .sysroot import Bundled, stem

DEFAULTS = "libwaybill-defaults.so"
# The command loads these when it first needs them, so only its text names them.
ON_DEMAND = "librdkafka", "librabbitmq", "libnats", "libmosquitto", "libhiredis", "libzmq", "libzstd"
# These libraries load the modules in a folder of theirs.
MODULES = {"libmariadb": "libmariadb3/plugin", "libcrypto": "ossl-modules"}


def stripped(program: Path, bundled: Bundled, first_library: str | None = None) -> File:
    with tempfile.NamedTemporaryFile() as copy:
        output(f"{bundled.triplet}-strip", "-o", copy.name, program)
        if first_library:  # Preloading would do, but the loader refuses that for a program with capabilities.
            output("patchelf", "--add-needed", first_library, copy.name)
        return File(Path(copy.name).read_bytes(), executable=True)


def portable_files(build: Path, bundled: Bundled, built_with: Path, release: Release) -> Files:
    """The build must have made the target waybill_portable, with the headers under `built_with`."""
    command, defaults = build / "bin/waybill", build / "bin" / DEFAULTS
    files = {"bin/waybill": stripped(build / "bin/waybill_launcher", bundled),
             f"{LIBRARIES}/waybill": stripped(command, bundled, DEFAULTS),
             f"{LIBRARIES}/{DEFAULTS}": stripped(defaults, bundled)}
    program = files[f"{LIBRARIES}/waybill"].data
    on_demand = [bundled.library(f"{name}.so.*") for name in ON_DEMAND if f"{name}.so".encode() in program]
    libraries = bundled.with_needed([command, defaults, *on_demand])
    folders = [bundled.folder / MODULES[stem(name)] for name in libraries if stem(name) in MODULES]
    modules = [path for folder in folders for path in folder.glob("*.so")]
    libraries |= bundled.with_needed(modules)
    for path in (command, defaults, *modules):
        del libraries[path.name]

    # The launcher knows the loader as ld.so on every architecture. libc finds the running loader by its soname.
    files |= {f"{LIBRARIES}/{'ld.so' if stem(name) == 'ld' else name}": File(path.read_bytes())
              for name, path in libraries.items()}
    files |= {f"{LIBRARIES}/modules/{path.name}": File(path.read_bytes()) for path in modules}
    files |= tree(bundled.folder / "gconv", f"{LIBRARIES}/gconv", ("gconv-modules.cache",))
    files |= tree(bundled.root / "usr/share/zoneinfo", f"{LIBRARIES}/zoneinfo", ("localtime", "posix", "right"))
    authorities = sorted(bundled.root.glob("usr/share/ca-certificates/mozilla/*.crt"))
    files[f"{LIBRARIES}/ca-certificates.crt"] = File(b"\n".join(path.read_bytes() for path in authorities))
    return files | notices(parts_of(libraries.values(), bundled, built_with), release)
