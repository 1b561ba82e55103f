"""The size of the device program, WAYBILL_COMMAND, and what tools/waybill/small/ could break; run by tools/device."""

import contextlib
import os
import platform
import re
import subprocess
import unittest

from tests.trials.device.rig import LARGEST_PROGRAM, MB, PATIENCE, WAYBILL, Rig, eventually, idle_relays, memory


class DeviceProgram(unittest.TestCase):
    @unittest.skipUnless(platform.machine() == "x86_64", "the limit is that of amd64")
    def test_the_program_stays_within_its_size_limit(self):
        size = os.path.getsize(WAYBILL)
        print(f"{size:,} bytes", flush=True)
        self.assertLessEqual(size, LARGEST_PROGRAM, "see docs/contributing/devices.md")

    def test_each_verb_has_its_help(self):
        verbs = re.findall(r"^  ([a-z]+)  +\w", subprocess.check_output([WAYBILL, "help"], text=True), re.M)
        self.assertIn("relay", verbs)
        for verb in verbs:
            self.assertIn("--store", subprocess.check_output([WAYBILL, verb, "--help"], text=True))

    def test_exceptions_are_still_caught_and_give_an_error_message_and_exit_status(self):
        with Rig() as rig:
            self.assertIn("unknown flag", rig.waybill("list", "--nothing", status=2).stderr)
            self.assertIn("nowhere", rig.waybill("relay", "--to", "nowhere:", status=2).stderr)
            (rig.folder / "bad.toml").write_text("store = [")
            self.assertIn("bad.toml", rig.waybill("list", "--config", "bad.toml", status=2).stderr)
            (rig.folder / "device.db").write_text("no database " * 1000)
            self.assertIn("device.db", rig.waybill("list", status=1).stderr)

    def test_running_out_of_memory_prints_a_message_and_exits_with_1(self):
        with Rig(data_limit_kb=16384) as rig:
            (rig.folder / "huge.toml").write_text("#" * 15 * MB)
            put = rig.limited("put", "--config", "huge.toml", stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
            self.assertEqual(put.communicate(timeout=PATIENCE)[1], "waybill: out of memory\n")
            self.assertEqual(put.returncode, 1)

    def test_a_relay_releases_memory_when_it_goes_idle(self):
        with contextlib.ExitStack() as stack:
            relays = idle_relays(stack, ("stdout", "zmq+pub", "zmq+ack"))
            rig = stack.enter_context(Rig())
            rig.fill(30, MB)
            self.assertGreater(rig.deliver("stdout"), 8 * MB)
            relays.append(rig.running[-1])
            eventually(lambda: all(0 < memory(relay, "VmRSS") <= 8 * MB for relay in relays), seconds=60)
            rig.fill(1, 256)
            rig.await_delivery(relays[-1])


if __name__ == "__main__":
    unittest.main()
