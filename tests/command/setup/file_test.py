"""The files that `waybill setup` writes, and what it finds of a destination."""

import base64
import json
import signal
import subprocess
import unittest

from tests.command.setup.newcomer import EVENT, WAYBILL, Newcomer, Receiver, eventually

STORE = "sqlite:a.db"
SETUP = ("setup", "--store", STORE, "--to", "stdout:")
TOKEN = "aB3xK9mQ2vL8nP4rT7wZ"


class Files(Newcomer):
    def send(self, answer, **how):
        """Delivers one event by the file, and returns what the commands have logged."""
        init, relay = answer["next"]
        return (self.follow(init, **how).stderr + self.waybill("put", "-c", answer["file"], stdin=EVENT, **how).stderr +
                self.follow(relay, "--drain", **how).stderr)

    def test_setup_writes_one_file_and_prints_the_next_commands(self):
        said = self.waybill(*SETUP).stdout
        self.assertTrue(said.endswith("  waybill init -c waybill.toml\n  waybill relay -c waybill.toml\n"), said)
        self.assertRegex(said, "method +poll the table: ")
        self.assertEqual(self.files(), ["waybill.toml"])
        self.assertEqual(self.settings(), {"store": f"sqlite:{self.folder}/a.db", "route": [{"to": "stdout:"}]})

    def test_no_file_is_replaced_by_setup_without_force(self):
        secret = ("setup", "--store", STORE, "--to", f"http://127.0.0.1:{self.closed_port()}/?bearer_token={TOKEN}")
        for name in ("waybill.toml", "waybill.env"):
            (self.folder / name).write_text("mine")
            self.assertIn(f"'{name}' is there already; add --force", self.refusal(*secret))
            self.assertEqual((self.files(), (self.folder / name).read_text()), ([name], "mine"))
            self.waybill(*secret, "--force")
            self.assertEqual(self.files(), ["waybill.env", "waybill.toml"])
            self.assertEqual((self.folder / "waybill.env").stat().st_mode & 0o777, 0o600)
            for path in self.folder.iterdir():
                path.unlink()

    def test_secrets_reach_the_receiver_and_stay_out_of_the_file_and_the_output(self):
        receiver = self.enterContext(Receiver())
        address = receiver.url.replace("//", "//shop:p%40ss'${word}@")
        answer = self.set_up(STORE, f"{address}/hooks/{TOKEN}?code=a%2Bb==&timeout=5s&v=2&v=3&header=X-Key:k3y")
        self.assertEqual((answer["findings"]["destination"]["level"], receiver.requests), ("ok", []))
        logged = self.send(answer)
        self.assertNotIn("warning", logged)
        [request] = receiver.requests
        self.assertEqual(request.path, f"/hooks/{TOKEN}?code=a%2Bb==&v=2&v=3")
        self.assertEqual(base64.b64decode(request.headers["Authorization"].split()[1]), b"shop:p@ss'${word}")
        self.assertEqual(request.headers["X-Key"], "k3y")
        self.assertIn("timeout=5s", self.settings()["route"][0]["to"])
        for secret in (TOKEN, "{word}", "a%2Bb", "k3y"):
            self.assertNotIn(secret, (self.folder / "waybill.toml").read_text() + json.dumps(answer) + logged)

    def test_the_environment_wins_over_the_env_file_and_can_stand_in_for_it(self):
        receiver = self.enterContext(Receiver())
        answer = self.set_up(STORE, f"{receiver.url}/?bearer_token=old")
        self.assertEqual(answer["variables"], ["WAYBILL_DESTINATION_TOKEN"])
        self.send(answer, env=self.variables | {"WAYBILL_DESTINATION_TOKEN": "new"})
        self.assertEqual(receiver.requests[0].headers["Authorization"], "Bearer new")
        (self.folder / "waybill.env").chmod(0o644)
        self.assertIn("'waybill.env' holds secrets", self.waybill("stats", "-c", "waybill.toml").stderr)
        (self.folder / "waybill.env").write_text("\nhunter2\n")
        self.assertEqual(self.refusal("stats", "-c", "waybill.toml"),
                         "waybill stats: waybill.env:2: write NAME=VALUE\n")
        (self.folder / "waybill.env").unlink()
        self.waybill("stats", "-c", "waybill.toml")
        self.assertRegex(self.refusal("relay", "-c", "waybill.toml"),
                         "WAYBILL_DESTINATION_TOKEN is not set; .*waybill.env")
        self.variables["WAYBILL_DESTINATION_TOKEN"] = "new"
        self.waybill("relay", "-c", "waybill.toml", "--check")

    def test_a_reload_takes_a_new_secret_from_the_env_file(self):
        receiver = self.enterContext(Receiver(lambda one: 200 if one.headers["Authorization"] == "Bearer new" else 401))
        self.follow(self.set_up(STORE, f"{receiver.url}/?bearer_token=old")["next"][0])
        self.waybill("put", "-c", "waybill.toml", stdin=EVENT)
        relay = self.stack.enter_context(subprocess.Popen([WAYBILL, "relay", "-c", "waybill.toml"], cwd=self.folder,
                                                          env=self.variables, stderr=subprocess.DEVNULL))
        self.stack.callback(relay.kill)
        eventually(lambda: receiver.requests, "a request with the old token")
        (self.folder / "waybill.env").write_text('export WAYBILL_DESTINATION_TOKEN="new"\r\n')
        relay.send_signal(signal.SIGHUP)
        eventually(lambda: receiver.requests[-1].headers["Authorization"] == "Bearer new", "the new token")

    def test_paths_with_special_characters_work_and_the_configuration_can_be_used_from_another_folder(self):
        receiver = self.enterContext(Receiver())
        (self.folder / "my shop").mkdir()
        (self.folder / "token").write_text("t0ken")
        database = 'my shop/订单 "a" \\ ${HOME}.db'
        answer = self.set_up(f"sqlite:{database}", f"{receiver.url}/?token_file=token&code=1",
                             "-o", "my shop/it's.toml")
        self.follow(answer["next"][0])
        self.assertTrue((self.folder / database).exists())
        for words in (["put"], ["relay", "--drain"]):
            self.waybill(*words, "-c", "it's.toml", stdin=EVENT, cwd=self.folder / "my shop")
        self.assertEqual([(one.path, one.headers["Authorization"]) for one in receiver.requests],
                         [("/?code=1", "Bearer t0ken")])

    def test_a_store_name_that_looks_like_a_variable_is_not_expanded(self):
        self.assertNotIn("warning", self.send(self.set_up("sqlite:${HOME}.db")))
        self.assertIn("${HOME}.db", self.files())

    def test_several_to_flags_are_written_as_routes_with_their_patterns(self):
        self.set_up(STORE, "stdout:", "--to", "order.*=exec:cat")
        self.assertEqual(self.settings()["route"], [{"match": "order.*", "to": "exec:cat"}, {"to": "stdout:"}])

    def test_setup_warns_but_succeeds_when_the_destination_is_down(self):
        for scheme in ("http", "rocketmq"):
            answer = self.set_up(STORE, f"{scheme}://127.0.0.1:{self.closed_port()}/a", "--force")
            finding = answer["findings"]["destination"]
            self.assertEqual(finding["level"], "warning", finding)
            self.assertIn("its events wait", finding["advice"])

    def test_setup_warns_about_a_failing_tls_handshake_without_sending_a_request(self):
        receiver = self.enterContext(Receiver())
        answer = self.set_up(STORE, f"https://127.0.0.1:{receiver.port}/?connect_timeout=1s")
        self.assertEqual((answer["findings"]["destination"]["level"], receiver.requests), ("warning", []))

    def test_setup_advises_unsetting_a_variable_that_would_override_the_configuration_file(self):
        self.variables["WAYBILL_STORE"] = STORE
        self.assertEqual(self.set_up(STORE)["findings"]["environment"]["advice"], "unset WAYBILL_STORE")

    def test_invalid_arguments_make_setup_fail_with_advice_and_write_no_file(self):
        web = f"http://127.0.0.1:{self.closed_port()}/"
        for words, advice in [(["--to", "stdout:"], "no store is given"),
                              (["--store", STORE], "no destination is given"),
                              (["--store", "memory:", "--to", "stdout:"], "no database that an application writes to"),
                              (["--store", "sqlite:a.db?synchronus=full", "--to", "stdout:"], "'synchronous'"),
                              (["--store", "sqlite:a.db?table=outbox", "--to", "stdout:"], "there is no such table"),
                              (["--store", STORE, "--to", "rabbitmq://127.0.0.1/"], "amqp://"),
                              (["--store", STORE, "--to", web + "?bearer_tokn=x"], "'bearer_token'"),
                              (["--store", STORE, "--to", web + "?verfy=no"], "'verify'"),
                              (["--store", STORE, "--to", web + "?token_file=nowhere"], "nowhere"),
                              ([*SETUP[1:], "--to", "stdout:"], "would never get an event"),
                              ([*SETUP[1:], "-o", "nowhere/a.toml"], "its folder must be there"),
                              ([*SETUP[1:], "-c", "new.toml"], "-o FILE names"),
                              ([*SETUP[1:], "-o", ".", "--force"], "no plain file")]:
            with self.subTest(words):
                done = self.waybill("setup", *words, status=None)
                self.assertIn(advice, done.stderr)
                self.assertEqual((done.returncode != 0, done.stdout, self.files()), (True, "", []))


if __name__ == "__main__":
    unittest.main()
