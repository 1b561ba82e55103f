"""Programs that run to their end, and folders for their files."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests import ROOT

from .waiting import PATIENCE

TOOLS = ROOT / "tools"
WAYBILL = os.environ.get("WAYBILL_COMMAND") or str(ROOT / "build/release/bin/waybill")


def run(*words, stdin="", status=0, **how):
    """Fails unless the program ends with `status`. With None, any will do."""
    done = subprocess.run([str(word) for word in words], input=stdin, capture_output=True, text=True, check=False,
                          timeout=5 * PATIENCE, **how)
    if status is not None and done.returncode != status:
        raise AssertionError(
            f"{' '.join(done.args)}: exit status {done.returncode}\n{done.stdout[-2000:]}{done.stderr}")
    return done


def waybill(verb, store, *words, **how):
    return run(WAYBILL, verb, "--store", store, *words, **how)


def new_folder(stack=None):
    """The folder lies where tools/test stops the servers that a killed test leaves. Without a stack it is kept."""
    if parent := os.environ.get("WAYBILL_TEST_SERVERS"):
        os.makedirs(parent, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="waybill-trial.", dir=parent))
    folder.chmod(0o711)  # Root's PostgreSQL runs as another user.
    if stack:
        stack.callback(shutil.rmtree, folder)
    return folder
