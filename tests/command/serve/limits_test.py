"""Options that meet: each holds beside the other, or the start warns of the pair."""

import json
import subprocess
import unittest
from pathlib import Path

from tests.command.serve.running import DaemonTest, has
from tests.command.serve.server import WAYBILL, event, eventually

JOB = '[[route]]\nto = "exec:./job"\n'


def is_running(pid: str) -> bool:
    """A process that has ended has no working directory, reaped or not."""
    return Path("/proc", pid, "cwd").exists()


class Deadline(DaemonTest):
    def start_stubborn(self):
        """E1 is done. E2's first run and its child ignore SIGTERM and go on; E3 waits in the same batch."""
        self.program("job", "echo $WAYBILL_EVENT_NO >> runs; test $WAYBILL_EVENT_NO = E2 -a ! -e pids || exit 0\n"
                            "trap '' TERM; while test -e job; do sleep 0.05; done &\n"
                            "echo $$ $! > new; mv new pids; wait\n")
        self.world.put([event(1), event(2), event(3)])
        self.start("relay", '[relay]\nshutdown-deadline = "10ms"\n' + JOB)
        eventually(lambda: self.read("pids"))
        return self.read("pids").split()

    def test_a_reload_kills_a_running_program_before_its_event_is_started_again(self):
        pids = self.start_stubborn()
        self.configure(JOB)
        self.hang_up("then this holds")
        eventually(lambda: self.read("runs").count("E2") == 2)
        self.assertEqual([pid for pid in pids if is_running(pid)], [])
        eventually(lambda: self.world.stats()["backlog"] == 0)
        self.assertEqual(self.read("runs").count("E3"), 1)
        self.assertEqual(self.world.attempts(), 0)
        self.end()

    def test_stopping_the_relay_kills_running_exec_programs_and_starts_no_new_ones(self):
        pids = self.start_stubborn()
        self.end()
        self.assertFalse(is_running(pids[0]))
        eventually(lambda: not is_running(pids[1]))
        self.assertEqual(self.read("runs").split(), ["E1", "E2"])
        self.assertEqual((self.world.stats()["by_status"]["in_progress"], self.world.attempts()), (0, 0))


class Timeout(DaemonTest):
    def test_every_run_gets_its_timeout_however_short_the_lease(self):
        self.program("job", "echo $WAYBILL_EVENT_NO >> runs; sleep 1.2")
        self.world.put([event(1), event(2)])
        # No recovery: on a loaded machine a heartbeat may come late.
        self.configure('[relay]\nlease = "1500ms"\nrecovery = "1h"\n' + JOB)
        self.assertEqual(self.call("relay", "--drain").returncode, 0)
        self.assertEqual(self.read("runs").split(), ["E1", "E2"])
        self.assertEqual((self.world.stats()["backlog"], self.world.attempts()), (0, 0))


class Warnings(DaemonTest):
    def warnings(self, text, *words):
        self.configure(text)
        done = self.call("relay", "--check", *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def test_a_deadline_shorter_than_the_timeout_gets_a_warning(self):
        route = '[[route]]\nto = "exec:true?timeout=15s"\ndeadline = "{}"\n'
        self.assertIn("its deadline of 5s ends a try before its timeout of 15s", self.warnings(route.format("5s")))
        self.assertNotIn("deadline", self.warnings(route.format("15s")))

    @unittest.skipUnless(has("subscriptions"), "this build has no subscriptions")
    def test_a_lease_too_short_for_a_subscriptions_deadline_gets_a_warning(self):
        text = '[[subscription]]\nname = "slow"\nto = "exec:true?timeout=1m"\n'
        self.assertNotIn("--lease", self.warnings(text))  # The heartbeat lets a time-out outlast the lease.
        text += 'deadline = "1m"\n'
        self.assertIn("say --lease 3m", self.warnings(text))
        self.assertNotIn("--lease", self.warnings(text, "--lease", "3m"))

    def test_partitions_with_the_device_profile_get_a_warning(self):
        device = 'store = "sqlite:events.db?profile=device"\nto = "stdout:"\n'
        self.assertIn("leave --partitions out", self.warnings(device, "--partitions"))
        self.assertNotIn("--partitions", self.warnings(device) + self.warnings('to = "stdout:"', "--partitions"))


class Pause(DaemonTest):
    def test_a_pause_releases_the_prefetched_batch_of_a_route_that_serves_two_stores(self):
        self.program("job", "echo $WAYBILL_EVENT_NO >> runs\n"
                            "while test $WAYBILL_EVENT_NO = E2 -a -e hold; do sleep 0.02; done")
        self.write("hold", "")
        stores = "".join(f'[[store]]\nname = "{name}"\nurl = "sqlite:{name}.db"\n' for name in "ab")
        self.write("a.toml", '[relay]\noverlap = true\nbatch = 1\nlease = "10m"\n' + JOB + stores)
        self.call("init")
        self.call("rules", "--store", "a", "write-once=no")  # Only claims show in the rows.
        self.call("put", "--store", "a", input="".join(json.dumps(event(n, n)) + "\n" for n in range(1, 6)))
        self.world.start(WAYBILL, "relay", "--config", "a.toml", stderr=subprocess.DEVNULL)

        def in_progress():
            return json.loads(self.call("stats", "--store", "a", "--json").stdout)["by_status"]["in_progress"]

        eventually(lambda: "E2" in self.read("runs") and in_progress() == 2)
        self.assertEqual(self.call("pause", "--store", "a", "--all").returncode, 0)
        (self.folder / "hold").unlink()
        eventually(lambda: in_progress() == 0)
        self.assertEqual(self.read("runs").split(), ["E1", "E2"])


if __name__ == "__main__":
    unittest.main()
