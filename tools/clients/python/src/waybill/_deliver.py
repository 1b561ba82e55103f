"""Runs the program `waybill` once over a test's database, by the steps of tools/clients/README.md."""

import os
import subprocess
from datetime import timedelta

from ._errors import WaybillError
from ._program import cannot_start, find_program, program_environment
from ._receive import receive
from ._store_url import store_url
from ._types import ReceivedEvent

_ARGUMENTS = ("relay", "--to", "stdout:", "--drain", "--quiet")
_STRUCTURED = {"content-type": "application/cloudevents+json"}


def deliver(
    store: object,
    *,
    program: str | os.PathLike[str] | None = None,
    timeout: timedelta = timedelta(seconds=30),
) -> list[ReceivedEvent]:
    """Delivers the events that are committed and due, and returns them in order. A later call does not repeat them.

    `store` is a URL, the path of an SQLite file, an engine, sessionmaker or URL of SQLAlchemy, or a connection of
    Django. `program` defaults to that of the distribution `waybill-bin`, or else to `waybill` on the PATH. No
    configuration is read, so no event goes anywhere else.

    Raises WaybillError if the program is missing, fails, or does not end within `timeout`.
    """
    if timeout <= timedelta(0):
        raise ValueError("the timeout must be positive")
    environment = program_environment()
    # On the command line, `ps` would show a password.
    environment["WAYBILL_STORE"] = store_url(store, "test")
    lines = _output_of(find_program(program), environment, timeout).split(b"\n")
    return [event for line in lines if line for event in receive(_STRUCTURED, line, unverified=True)]


def _output_of(program: str, environment: dict[str, str], timeout: timedelta) -> bytes:
    try:
        done = subprocess.run([program, *_ARGUMENTS], env=environment, stdin=subprocess.DEVNULL, capture_output=True,
                              timeout=timeout.total_seconds(), check=False)
    except OSError as error:
        raise cannot_start(program, error) from None
    except subprocess.TimeoutExpired as error:
        raise _failure(f"did not end within {timeout // timedelta(milliseconds=1)} ms; commit the test's transaction "
                       "first, since an open one can block it", error.stderr) from None
    if done.returncode != 0:
        raise _failure(f"failed with status {done.returncode}", done.stderr)
    return done.stdout


def _failure(what: str, log: bytes | None) -> WaybillError:
    return WaybillError(f"waybill relay {what}\n{(log or b'').decode(errors='replace')}".strip())
