"""The example against the real relay, with the package installed from a git URL."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from tests import ROOT
from tests.integration.clients import stores
from tests.support.testkit import PATIENCE


class FromGit(unittest.TestCase):
    def run_here(self, *command, status=0):
        environment = dict(os.environ, PYTHONPATH=str(self.folder / "site"), PYTHONDONTWRITEBYTECODE="1",
                           GIT_CONFIG_GLOBAL=os.devnull)
        done = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True,
                              timeout=3 * PATIENCE)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)

    def install(self):
        for part in ("tools/clients/python", "tools/clients/go/sql"):
            shutil.copytree(ROOT / part, self.folder / "origin" / part)
        shutil.copy(ROOT / "LICENSE", self.folder / "origin")
        git = ("git", "-C", "origin", "-c", "user.name=Test", "-c", "user.email=test@example.org")
        for words in (("init",), ("add", "."), ("commit", "-m", "Add the package")):
            self.run_here(*git, *words)
        self.run_here(sys.executable, "-m", "pip", "install", "--no-compile", "--target", "site",
                      f"git+file://{self.folder}/origin#subdirectory=tools/clients/python")
        shutil.rmtree(self.folder / "origin")

    def test_an_order_is_billed_once_though_it_is_delivered_twice(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.install()
        self.assertTrue((self.folder / "site/waybill/py.typed").exists())
        shutil.copy(ROOT / "tools/clients/python/example/shop.py", self.folder)
        # Without the site packages, only the copy from git can be imported, and no dependency.
        shop = (sys.executable, "-S", "shop.py")
        for cents, status in (("5990", 0), ("5990", 0), ("1", 1)):
            self.run_here(*shop, "order", "17", cents, status=status)
        orders = f"sqlite:{self.folder}/orders.db"
        for _ in range(2):
            # A relay leaves this state when it dies between a delivery and its record.
            stores.run_sql(orders, "UPDATE biz_outbox_event SET publish_status = 0")
            self.run_here(os.environ["WAYBILL_COMMAND"], "relay", "--store", orders, "--drain",
                          "--to", "exec:python -S shop.py bill")
            self.assertEqual(stores.run_sql(orders, "SELECT publish_status FROM biz_outbox_event"), "2")
        self.assertEqual(stores.run_sql(f"sqlite:{self.folder}/billing.db", "SELECT * FROM invoices"), "17|5990")
