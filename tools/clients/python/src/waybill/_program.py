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
                        "install the wheel waybill-bin, which has programs for Linux on amd64 and arm64, "
                        "or put waybill on the PATH, as docs/start/install.md describes")


def _packaged_program() -> Path | None:
    """Asks the wheel's record, because the scripts of an environment that is not activated are not on the PATH."""
    # This import is slow, and a service that only appends does not need it.
    import importlib.metadata

    try:
        wheel = importlib.metadata.distribution("waybill-bin")
    except importlib.metadata.PackageNotFoundError:
        return None
    recorded = [file for file in wheel.files or [] if file.parts[-2:] == ("bin", "waybill")]
    # `pip install --target` moves the program to bin/ beside the packages, and leaves the record as it was.
    paths = (Path(str(wheel.locate_file(file))) for file in ["bin/waybill", *map(str, recorded)])
    return next((path for path in paths if path.is_file()), None)
