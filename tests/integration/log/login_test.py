"""How a store and a log's source log in: passwords that change, and the settings of TLS.

WAYBILL_TEST_ROTATIONS=12 WAYBILL_TEST_ROTATE_SECONDS=10 makes each test of a changing password last two minutes.
"""

import contextlib
import http.client
import os
import re
import time
import unittest
from collections.abc import Callable

from tests.integration.log.case import FILE, KIND, Case, new_server, only_on
from tests.integration.log.cleartext_server import cleartext_server
from tests.support.testkit import PATIENCE, WAYBILL, changed, run, unique_name
from tests.support.testkit.certificates import new_certificate

ROTATIONS = int(os.environ.get("WAYBILL_TEST_ROTATIONS", "2"))
SECONDS = float(os.environ.get("WAYBILL_TEST_ROTATE_SECONDS", "0"))


class Rotation(Case):
    def setUp(self) -> None:
        super().setUp()
        self.user, self.file, self.written = unique_name(), self.folder / "password", 0
        if KIND == "postgres":
            if not self.sql("SELECT 1 FROM pg_roles WHERE rolname = 'with_password'"):
                self.sql("CREATE ROLE with_password")
            self.sql(f"CREATE USER {self.user} SUPERUSER IN ROLE with_password")
        else:
            self.sql.each(f"CREATE USER {self.user}", f"GRANT ALL ON *.* TO {self.user}")
        self.change_password("first")
        self.file.write_text("first\n")
        self.login = self.url(self.user, password_file=self.file)
        self.store_login = self.url(self.user, table="debezium", password_file=self.file)

    def change_password(self, password: str) -> None:
        """Changes it on the server only, and cuts the user's connections."""
        if KIND == "postgres":
            self.sql(f"ALTER USER {self.user} PASSWORD '{password}'")
            self.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = %s", self.user)
            return
        self.sql(f"ALTER USER {self.user} IDENTIFIED BY '{password}'")
        for (session,) in self.sql("SELECT id FROM information_schema.processlist WHERE user = %s", self.user):
            with contextlib.suppress(self.server.errors):  # It may have ended since.
                self.sql(f"KILL {session}")

    def write(self, seconds: float = 0) -> None:
        for _ in range(1 + int(10 * seconds)):
            self.insert(range(self.written, self.written + 5))
            self.written += 5
            time.sleep(min(seconds, 0.1))

    def has_all(self) -> bool:
        return len(set(re.findall(r'"n": ?(\d+)', (self.folder / "out").read_text()))) == self.written

    def answers(self, path: str, status: int) -> Callable[[], bool]:
        def ask() -> bool:
            port = int(re.findall(r"on port (\d+)", self.log())[0])
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
                connection.request("GET", path)
                return connection.getresponse().status == status
        return ask

    def rotate_under(self, *words: str) -> None:
        relay = self.start("relay", *words, "--to", "stdout:", "--listen", "0", "--lease", "2s", "--recovery", "200ms",
                           stdout=self.stack.enter_context((self.folder / "out").open("w")))
        self.write()
        self.wait(self.has_all, "the first events")
        for number in range(ROTATIONS):
            self.change_password(f"secret{number}")
            self.file.write_text(f"secret{number}\n")
            self.write(SECONDS)
            self.wait(self.has_all, "the events after a rotation")

        self.file.write_text("")  # So it is for a moment while it is rewritten.
        self.change_password("last")
        self.write()
        self.wait(self.answers("/readyz", 503), "a denied relay not to be ready")
        self.wait_for_log("denied|authentication failed|is empty|gave no password")
        self.file.write_text("last\n")
        self.wait(self.has_all, "the events after a denial")
        self.wait(self.answers("/readyz", 200), "the relay to be ready again")
        self.stop(relay)

    def test_a_store_rereads_its_password_file_when_the_password_changes(self) -> None:
        self.waybill("init", "--store", self.store_login)
        self.rotate_under("--store", self.store_login)

    def test_a_source_rereads_its_password_file_when_the_password_changes(self) -> None:
        self.rotate_under("--from", self.login, "--store", FILE)

    def test_a_source_with_a_memory_store_rereads_its_password_file_when_the_password_changes(self) -> None:
        self.rotate_under("--from", self.login, "--store", "memory:")

    def test_a_store_reruns_its_password_command_when_the_password_changes(self) -> None:
        self.waybill("init", "--store", self.store_login)
        self.rotate_under("--store", self.url(self.user, table="debezium", password_command="cat password"))

    def test_a_source_reruns_its_password_command_when_the_password_changes(self) -> None:
        self.rotate_under("--from", self.url(self.user, password_command="cat password"), "--store", FILE)


class Connecting(Case):
    urls_serve_stores = True

    def check(self, url: str, refusal: str = "", **variables: str) -> None:
        """Connects as a store and as a source."""
        for words in (("init", "--store", url), ("consume", url, "--store", FILE, "--drain")):
            done = run(WAYBILL, *words, status=None, cwd=self.folder, env={**os.environ, **variables})
            self.assertEqual(done.returncode != 0, bool(refusal), done.stderr)
            if refusal:
                self.assertRegex(done.stderr, refusal)
            self.assertNotIn("hunter2", done.stdout + done.stderr)


class PasswordCommand(Connecting):
    def test_a_failing_password_command_is_reported_without_its_arguments_or_output(self) -> None:
        for script, refusal in [("echo $1; echo $1 >&2; exit 3", "ended with status 3"),
                                ("echo $1; kill $$", "ended with signal 15"),
                                ("echo Token:; echo $1", "gave no password"),
                                ("head -c 70000 /dev/zero", "printed more than 64 KiB")]:
            (self.folder / "token").write_text(script)
            self.check(self.url("shop", password_command="sh token hunter2", connect_timeout=100),
                       "password_command " + refusal)
        self.check(self.url("shop", password_command="sleep 1000", connect_timeout=1), "did not end within 1s")
        self.check(self.url("shop", password_command="./absent hunter2"), "names no program")
        self.check(self.url("shop:hunter2", password_command="true"), "leave one out")


@only_on("mariadb", "mysql9")
class MysqlTls(Connecting):
    def test_mutual_tls_works_and_a_wrong_server_certificate_is_refused(self) -> None:
        authority, server_key = new_certificate(self.folder, "localhost")
        certificate, key = new_certificate(self.folder, "client")
        other, other_key = new_certificate(self.folder, "other")
        server = new_server(self.stack, f"--ssl-ca={certificate}", f"--ssl-cert={authority}", f"--ssl-key={server_key}")
        self.use(server.start())
        self.sql.each("CREATE USER shop REQUIRE X509", "GRANT ALL ON *.* TO shop")
        by_address = self.url("shop", client_cert_file=certificate, client_key_file=key)
        by_name = by_address.replace("127.0.0.1", "localhost")

        self.check(by_address)
        self.insert([1])
        self.assertEqual(len(self.drain(FILE, "--from", changed(by_name, tls="verify", tls_ca=authority))), 1)
        self.check(self.url("shop", ssl_cert=certificate, ssl_key=key))
        self.check(self.url("shop"), "client certificate")
        self.check(self.url("shop", client_cert_file=other, client_key_file=other_key), "connect to")
        self.check(self.url("shop", client_cert_file=certificate), "need each other")
        self.check(changed(by_address, tls="off"), "needs TLS")

        for mode in "preferred", "required":
            self.check(changed(by_address, tls=mode, tls_ca=authority))
            self.check(changed(by_address, tls=mode, tls_ca=other), "TLS failed")
        self.check(changed(by_address, tls="verify", tls_ca=authority), "TLS failed")
        self.check(changed(by_name, tls="verify", tls_ca=other), "TLS failed",
                   MARIADB_TLS_DISABLE_PEER_VERIFICATION="1")
        self.check(self.url(tls="verify"), "TLS failed")

    @only_on("mariadb")
    def test_a_ca_or_client_certificate_in_the_url_requires_tls_unless_tls_is_set_to_preferred(self) -> None:
        certificate, key = new_certificate(self.folder, "client")
        self.use(new_server(self.stack, "--skip-ssl").start())
        for url in self.url(tls_ca=certificate), self.url(client_cert_file=certificate, client_key_file=key):
            self.check(url, "offers no TLS")
            self.check(changed(url, tls="preferred"))

    @only_on("mariadb")
    def test_password_is_handed_only_to_a_verified_server_unless_the_url_says_otherwise(self) -> None:
        certificate, key = new_certificate(self.folder, "localhost")
        token = "db:3306/?Action=connect&X-Amz-Security-Token=" + "hunter2%2F" * 500
        (self.folder / "token").write_text(token + "\r\n")
        heard: list[str] = []
        port = self.stack.enter_context(cleartext_server(certificate, key, heard))
        url = f"mysql://shop@localhost:{port}/shop?password_command=cat token"
        verified = f"&tls=verify&tls_ca={certificate}"
        for options in "", "&tls=off", "&tls=required", verified + "&cleartext=no":
            self.check(url + options, "cleartext=yes")
        (self.folder / "password").write_text("hunter2\n")
        self.check(f"mysql://shop@localhost:{port}/shop?password_file=password", "cleartext=yes")
        self.check(url + "&tls=verify", "TLS failed")
        self.assertEqual(heard, [])
        for options in verified, "&tls=off&cleartext=yes", "&allowCleartextPasswords=true":
            self.check(url + options, "Access denied")
            self.assertEqual(set(heard), {token})
            heard.clear()


@only_on("postgres")
class PostgresTls(Connecting):
    def test_sslrootcert_system_requires_tls_whether_set_by_url_variable_or_service_file(self) -> None:
        (self.folder / "services").write_text("[shop]\nsslrootcert=system\n")
        self.check(self.url(sslrootcert="system"), "SSL was required")
        self.check(self.url(), "SSL was required", PGSSLROOTCERT="system")
        self.check(self.url(service="shop"), "SSL was required", PGSERVICEFILE="services")
        self.check(self.url(sslrootcert="system"), "weak", PGSSLMODE="require")

    def test_the_variable_pgrequireauth_is_enforced_or_refused_but_never_ignored(self) -> None:
        self.check(self.url(), "PGREQUIREAUTH|requirement", PGREQUIREAUTH="scram-sha-256")

    def test_the_server_certificate_is_verified_according_to_sslmode_and_sslrootcert(self) -> None:
        server = new_server(self.stack).start()
        server.stop()
        certificate, key = new_certificate(server.folder / "data", "localhost")
        other, _ = new_certificate(self.folder, "other")
        for file in (certificate, key):
            os.chown(file, key.parent.stat().st_uid, -1)
        self.use(server.start("--ssl=on", f"--ssl-cert-file={certificate}", f"--ssl-key-file={key}"))
        by_address = self.url(sslrootcert="system")
        by_name = changed(by_address, host="localhost", hostaddr="127.0.0.1")
        self.check(by_name, SSL_CERT_FILE=str(certificate))
        self.check(changed(by_name, sslmode="prefer"), SSL_CERT_FILE=str(certificate))
        self.check(by_name, "certificate verify failed", SSL_CERT_FILE=str(other))
        self.check(by_address, "does not match", SSL_CERT_FILE=str(certificate))
        self.check(self.url(sslmode="require", sslrootcert="missing"), "sslrootcert: can't read")
        self.check(self.url(sslmode="verify-ca", sslrootcert=certificate, sslcrl="missing"), "sslcrl: can't read")


if __name__ == "__main__":
    unittest.main()
