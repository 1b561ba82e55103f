"""For somebody at a terminal: progress, a second Ctrl-C, the debug log, and completion in zsh and fish."""

import base64
import contextlib
import os
import re
import select
import signal
import sqlite3
import subprocess
import time
import unittest
from pathlib import Path

from tests.command.serve.running import has
from tests.command.serve.server import PATIENCE, WAYBILL, Receiver, Reply, World, event, eventually

RELAY = (WAYBILL, "relay", "--store", "sqlite:events.db")
COMPLETED = [("rel", "relay"), ("help stat", "stats"), ("relay --ord", "--order"), ("relay --order ag", "aggregate"),
             ("relay --order=ag", "--order=aggregate"), ("pause a --rea", "--reason"), ("who --log-level de", "debug"),
             ("stats --config som", "some.file"), ("put som", "some.file"),
             ("relay --critical a --crit", "--critical"), ("manual --completion f", "fish")]


class AtTerminal(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.folder = self.world.folder
        self.screen, self.terminal = os.openpty()
        self.addCleanup(os.close, self.screen)
        self.addCleanup(os.close, self.terminal)
        self.unread = ""

    def see(self, pattern):
        while not (found := re.search(pattern, self.unread)):
            self.assertTrue(select.select([self.screen], [], [], PATIENCE)[0], self.unread)
            self.unread += os.read(self.screen, 65536).decode(errors="replace")
        self.unread = self.unread[found.end():]
        return found


class Relay(AtTerminal):
    def hanging_relay(self, *words):
        """Delivers E1, and hangs on E2 while the file `hold` is there."""
        self.world.put([event(1), event(2), event(3)])
        (self.folder / "hold").touch()
        (self.folder / "taker").write_text("test $WAYBILL_EVENT_NO = E2 || exit 0\necho $$ > new; mv new pid\n"
                                           "while test -e hold; do sleep 0.1; done\n")
        relay = self.world.start(*RELAY, "--to", "exec:sh taker?timeout=5m", "--batch", "1", "--lease", "10m",
                                 "--shutdown-deadline", "10m", *words, stderr=self.terminal)
        eventually((self.folder / "pid").exists)
        return relay

    def interrupt_twice(self, relay):
        relay.send_signal(signal.SIGINT)
        self.see("another Ctrl-C")
        time.sleep(0.1)
        self.assertIsNone(relay.poll())
        relay.send_signal(signal.SIGINT)
        self.assertEqual(relay.wait(timeout=PATIENCE), 0)

    def test_a_drain_shows_its_progress(self):
        relay = self.hanging_relay("--drain")
        self.see(r"\rdelivered 1, failed 0, left \d \(")
        (self.folder / "hold").unlink()
        self.see("\x1b\\[Kdelivered 3, failed 0, dead 0, left 0")
        self.assertEqual(relay.wait(timeout=PATIENCE), 0)

    def test_a_second_ctrl_c_ends_the_relay_and_its_exec_program_and_keeps_the_events_in_the_backlog(self):
        self.interrupt_twice(self.hanging_relay())
        self.assertEqual((self.world.stats()["backlog"], self.world.attempts()), (2, 0))
        os.write(self.terminal, b"the end")
        if "left 2" in self.see("(?s).*the end")[0]:  # else this machine is as slow as a store that hangs
            self.assertEqual(self.world.stats()["by_status"]["pending"], 2)
            eventually(lambda: not Path("/proc", (self.folder / "pid").read_text().strip(), "cwd").exists())

    def test_a_second_ctrl_c_ends_the_relay_even_while_the_store_is_locked(self):
        relay = self.hanging_relay()
        with contextlib.closing(sqlite3.connect(self.folder / "events.db", timeout=PATIENCE)) as database:
            database.execute("BEGIN IMMEDIATE")
            self.interrupt_twice(relay)
        self.assertEqual(self.world.stats()["backlog"], 2)


def tell_tales(request):
    """Answers with the header that the event's type names."""
    text = request.headers.get(request.headers["ce-type"], "no such customer")
    return Reply(422, text, {"Set-Cookie": "cookie-secret"})


@unittest.skipUnless(has("http:"), "no HTTP in this build")
class DebugLog(AtTerminal):
    def test_debug_logging_shows_request_and_response_without_secrets(self):
        receiver = self.enterContext(Receiver(tell_tales))
        (self.folder / "sign").write_text("whsec_" + base64.b64encode(bytes(range(32))).decode())
        (self.folder / "token").write_text("token-secret")
        self.world.put([event(number, number, event_type=name, event_payload={"pin": "payload-secret"},
                              event_headers={"session": "producer-secret"})
                        for number, name in enumerate(("plain", "Authorization", "webhook-signature", "ce-session"))])
        host = f"127.0.0.1:{receiver.port}"
        for url, shown in [(f"{host}/{{topic}}?token_file=token&hide_path=no", f"{host}/order.paid |"),
                           (f"ann:login-secret@{host}/aB3xK9mQ2vL8nP4rT7wZ?query=k%3Dquery-secret", f"{host}/***?***")]:
            log = self.world.waybill("relay", "--drain", "--to", f"http://{url}&sign_secret_file=sign&reject_on=422",
                                     "--log-level", "debug", status=3).stderr
            number = re.search(rf"debug request (\d): POST \S*{re.escape(shown)}.* ce-id: E0 .*Authorization: \*", log)
            self.assertIsNotNone(number, log)
            self.assertRegex(log, rf"debug response {number[1]} after \w+: HTTP 422 .* 16 bytes: no such customer")
            self.assertIn("E0 (plain, 25 bytes, attempt 1): rejected: HTTP 422", log)
            secrets = ["-secret", "aB3xK9mQ2vL8nP4rT7wZ"]
            for one in receiver.requests:
                secrets += [one.headers["Authorization"].split()[1], one.headers["webhook-signature"][3:]]
            for secret in secrets:
                self.assertNotIn(secret, log)
            self.world.waybill("retry", "--status", "dead")
        self.assertNotIn("debug", self.world.waybill("relay", "--drain", "--to", "stdout:").stderr)


class Completion(AtTerminal):
    def prepare(self, shell, file):
        """Returns the shell's environment."""
        (self.folder / "some.file").touch()
        (self.folder / file).write_text(self.world.waybill("manual", "--completion", shell).stdout)
        return {"PATH": f"{Path(WAYBILL).parent}:{os.environ['PATH']}", "HOME": str(self.folder), "TERM": "vt100"}

    def test_completion_works_in_fish(self):
        script = "source waybill.fish\n"
        script += "".join(f"complete -C 'waybill {typed}' | head -n 1\n" for typed, _ in COMPLETED)
        done = subprocess.run(["fish", "--no-config", "-c", script], cwd=self.folder, capture_output=True, text=True,
                              env=self.prepare("fish", "waybill.fish"), check=True, timeout=PATIENCE)
        self.assertEqual(done.stderr, "")
        self.assertEqual([line.split("\t")[0] for line in done.stdout.splitlines()], [word for _, word in COMPLETED])

    def test_completion_works_in_zsh_from_fpath_and_when_sourced(self):
        (self.folder / ".zshrc").write_text(
            "fpath=(~ $fpath); autoload compinit; compinit -u -D; PS1='ready> '; waybill() { print \"<<$@[-1]>>\" }\n")
        self.world.start("zsh", "-di", env=self.prepare("zsh", "_waybill"), stdin=self.terminal, stdout=self.terminal,
                         stderr=self.terminal, start_new_session=True)
        self.see("ready> ")
        for _ in range(2):
            for typed, word in COMPLETED:
                os.write(self.screen, f"waybill {typed}\t\n".encode())
                shown = self.see("(?s)<<(.*?)=?>>.*ready> ")
                self.assertEqual(shown[1], word, shown.string.replace("\0", ""))
            os.write(self.screen, b"compdef -d waybill; unfunction _waybill; source _waybill; waybill again\n")
            self.see("(?s)<<again>>.*ready> ")


if __name__ == "__main__":
    unittest.main(verbosity=2)
