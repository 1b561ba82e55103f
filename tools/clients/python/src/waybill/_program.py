"""Finds the program `waybill`, and prepares its environment."""

import os
import platform
from pathlib import Path

from ._errors import WaybillError


def find_program(chosen: str | os.PathLike[str] | None) -> str:
    return os.fspath(chosen or _packaged_program() or "waybill")


def program_environment() -> dict[str, str]:
    """Leaves out the user's settings for other relays, which could send the events elsewhere."""
    return {name: value for name, value in os.environ.items()
            if not name.startswith("WAYBILL_") or name == "WAYBILL_MYSQL_PASSWORD"}


def cannot_start(program: str, error: OSError) -> WaybillError:
    return WaybillError(f"cannot start '{program}' ({error.strerror}) on {platform.system()} {platform.machine()}; "
                        "install the wheel waybill-bin of a release, or put waybill on the PATH, "
                        "as docs/start/install.md describes")


def _packaged_program() -> Path | None:
    """Asks the wheel's record, because the scripts of an environment that is not activated are not on the PATH."""
    # This import is slow, and a service that only appends does not need it.
    import importlib.metadata

    try:
        files = importlib.metadata.files("waybill-bin") or []
    except importlib.metadata.PackageNotFoundError:
        return None
    paths = (Path(file.locate()) for file in files if file.parts[-2:] == ("bin", "waybill"))
    return next((path for path in paths if path.is_file()), None)
