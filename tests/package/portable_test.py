"""portable_test.py BUILD|RELEASE [ROOT...]: the portable program, in an empty root and wherever else it is installed.

A build's folder is packed first; a folder of tools/release is taken as it is. The main job also runs in each ROOT, such
as one that debootstrap made, which stays unchanged. WAYBILL_EVENTS may name an NDJSON file to take the events from.
Takes root or sudo, and runs in namespaces of its own with servers of its own.
"""

import contextlib
import hashlib
import itertools
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tarfile
import tempfile
import threading
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "support"))
from testkit import PATIENCE, Receiver, eventually  # noqa: E402

TOOLS = Path(__file__).resolve().parents[2] / "tools"
NAME = "hooks.shop.test"
INSTALLED = "/my tools:waybill"  # The C library splits its lists of folders at blanks and colons.
NUMBERS = itertools.count()
UNPACK = """class Unpack {
    public static void main(String[] words) {
        var folder = java.nio.file.Path.of(words[0]);
        System.out.println(waybill.internal.BundledProgram.unpack(Unpack.class.getClassLoader(), folder).get());
    }
}"""


def run(*words, text="", **options):
    done = subprocess.run(words, input=text, capture_output=True, text=True, timeout=5 * PATIENCE, **options)
    assert done.returncode == 0, f"{words} ended with {done.returncode}: {done.stderr}"
    return done.stdout.strip()


def new_events(count=None):
    """Each call gives other event numbers."""
    if name := os.environ.get("WAYBILL_EVENTS"):
        events = [json.loads(line) for line in Path(name).read_bytes().splitlines()]
    else:
        events = [{"aggregate_type": "ORDER", "aggregate_id": str(n % 3), "event_type": "PAID", "topic": "order.paid",
                   "event_payload": {"n": n, "text": 'é温"' * n}} for n in range(25)]
    return [event | {"event_no": f"E{next(NUMBERS)}"} for event in events[:count]]


def lines_of(events):
    return "".join(json.dumps(event) + "\n" for event in events)


def serve_names():
    """Without resolv.conf the C library asks 127.0.0.1. This server answers that each name has that address."""
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("127.0.0.1", 53))

    def answer():
        while True:
            query, client = server.recvfrom(512)
            question = query[12:query.index(0, 12) + 5]
            is_ipv4 = question[-4:-2] == b"\0\1"
            record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4\x7f\0\0\1" * is_ipv4
            server.sendto(query[:2] + b"\x81\x80\0\1\0" + bytes([is_ipv4, 0, 0, 0, 0]) + question + record, client)

    threading.Thread(target=answer, daemon=True).start()


class World:
    """What all tests share. The namespaces end the servers and the mounts."""

    def __init__(self, folder, given, roots):
        self.folder, self.roots, self.release = folder, roots, given
        if (given / "CMakeCache.txt").exists():
            self.release = self.new_folder()
            run(sys.executable, "-B", TOOLS / "packaging/release/pack.py", given, "amd64", self.release)
        self.unpacked = self.new_folder()
        run("tar", "-C", self.unpacked, "-xf", self.file("waybill-*-amd64.tar.gz"))
        [self.top] = self.unpacked.iterdir()
        serve_names()
        run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={NAME}", "-addext",
            f"subjectAltName=DNS:{NAME}", "-keyout", folder / "key.pem", "-out", folder / "ca.pem")
        self.authority = (folder / "ca.pem").read_text()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(folder / "ca.pem", folder / "key.pem")
        self.mysql = run(TOOLS / "mysql-server", "start", "mysql9", folder / "mysql")
        self.postgres = run(TOOLS / "postgres-server", "start", folder / "postgres")
        self.kafka = run(TOOLS / "broker-server", "start", "kafka", folder / "kafka")

    def new_folder(self):
        folder = self.folder / f"a folder:{next(NUMBERS)}"
        folder.mkdir()
        return folder

    def file(self, pattern):
        [file] = self.release.glob(pattern)
        return file


class Root:
    """A folder in which the program sees nothing else of this machine."""

    def __init__(self, path, command, user="0:0", home="/tmp", environment=()):
        self.path, self.command = path, command
        self.start = [shutil.which("unshare"), f"--root={path}", f"--wd={home}",
                      *map("--set{}={}".format, ("uid", "gid"), user.split(":"))]
        self.environment = dict(pair.split("=", 1) for pair in environment)
        for name in ("dev", "proc", "tmp"):
            (path / name).mkdir(exist_ok=True)
        for name in ("dev", "proc"):
            run("mount", "--bind", f"/{name}", path / name)

    @classmethod
    def with_tarball(cls, base=None):
        path = world.new_folder()
        if base:
            changes, work = (tempfile.mkdtemp(dir=world.folder) for _ in range(2))
            run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={base},upperdir={changes},workdir={work}", path)
            (path / "etc/resolv.conf").unlink(missing_ok=True)
        shutil.copytree(world.top, path / INSTALLED[1:])
        return cls(path, [f"{INSTALLED}/bin/waybill"])

    def write(self, name, data):
        file = self.path / name.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(data if isinstance(data, bytes) else data.encode())

    def waybill(self, *words, text=""):
        return run(*self.start, *self.command, *words, text=text, env=self.environment)

    @contextlib.contextmanager
    def running(self, *words):
        with tempfile.NamedTemporaryFile("r") as log, \
                subprocess.Popen([*self.start, *self.command, *words], env=self.environment, stderr=log) as process:
            process.log = Path(log.name).read_text
            try:
                yield process
            finally:
                process.kill()

    def store_with(self, events, store="sqlite:events.db"):
        self.waybill("init", "--store", store)
        self.waybill("put", "--store", store, text=lines_of(events))
        return store


class Portable(unittest.TestCase):
    def assert_delivered(self, bodies, events):
        delivered = {one["id"]: one["data"] for one in map(json.loads, bodies)}
        self.assertTrue(delivered == {event["event_no"]: event["event_payload"] for event in events}, list(delivered))

    def to_https(self, root, store, _count):
        with Receiver(tls=world.tls) as receiver:
            url = f"https://{NAME}:{receiver.port}/hooks?mode=structured"
            root.waybill("relay", "--store", store, "--to", url, "--drain")
            return [request.body for request in receiver.requests]

    def to_zeromq(self, root, store, count):
        address = "zmq+ack://127.0.0.1:5556"
        with root.running("relay", "--store", store, "--to", f"{address}?required=test", "--drain") as relay:
            bodies = root.waybill("subscribe", address, "--name", "test", "--count", str(count)).splitlines()
            self.assertEqual(relay.wait(PATIENCE), 0, relay.log())
            return bodies

    def to_kafka(self, root, store, _count):
        topic = f"topic{next(NUMBERS)}"
        run(TOOLS / "broker-server", "topic", world.folder / "kafka", topic)
        root.waybill("relay", "--store", store, "--to", f"{world.kafka}/{topic}?mode=structured", "--drain")
        return run(TOOLS / "broker-server", "read", world.folder / "kafka", topic).splitlines()

    def do_main_job(self, root):
        root.write("/tmp/ca.pem", world.authority)
        root.environment["SSL_CERT_FILE"] = "/tmp/ca.pem"
        for store in ("sqlite:events.db", world.mysql, world.postgres):
            for deliver in (self.to_https, self.to_zeromq, self.to_kafka):
                with self.subTest(store=store.partition(":")[0], to=deliver.__name__):
                    events = new_events()
                    self.assert_delivered(deliver(root, root.store_with(events, store), len(events)), events)

    def test_the_main_job_needs_nothing_of_the_system(self):
        for base in (None, *world.roots):
            with self.subTest(root=base):
                self.do_main_job(Root.with_tarball(base))

    def test_the_image_does_the_main_job_by_its_own_settings(self):
        with tarfile.open(world.file("*.oci.tar")) as image:
            def blob(entry):
                data = image.extractfile("blobs/" + entry["digest"].replace(":", "/")).read()
                self.assertEqual((f"sha256:{hashlib.sha256(data).hexdigest()}", len(data)),
                                 (entry["digest"], entry["size"]))
                return data

            [entry] = json.load(image.extractfile("index.json"))["manifests"]
            manifest = json.loads(blob(entry))
            settings, path = json.loads(blob(manifest["config"]))["config"], world.new_folder()
            for layer in manifest["layers"]:
                subprocess.run(["tar", "-C", path, "-xz"], input=blob(layer), check=True)
        self.assertNotEqual(settings["User"].partition(":")[0], "0")
        self.do_main_job(Root(path, settings["Entrypoint"], settings["User"], settings["WorkingDir"], settings["Env"]))

    def test_each_tarball_delivers_a_file_in_another_encoding(self):
        emulators = {"amd64": [], "arm64": ["qemu-aarch64"], "armhf": ["qemu-arm"]}
        for tarball in world.release.glob("waybill-*-linux-*.tar.gz"):
            with self.subTest(tarball.name):
                folder, event = world.new_folder(), new_events(1)[0] | {"event_payload": {"city": "上海"}}
                run("tar", "-C", folder, "--strip-components=1", "-xf", tarball)
                (folder / "events.ndjson").write_text(json.dumps(event, ensure_ascii=False), "gbk")
                command = [*emulators[tarball.name[-12:-7]], folder / "bin/waybill"]
                for words in ("init", "put --encoding gbk events.ndjson", "relay --to mqtt://127.0.0.1:1/t --check",
                              "relay --to stdout: --drain"):
                    printed = run(*command, *words.split(), "--store", "sqlite:events.db", cwd=folder)
                self.assert_delivered([printed], [event])

    def test_the_authorities_are_those_of_the_system_and_else_the_bundled_ones(self):
        root, bundled = Root.with_tarball(), f"{INSTALLED}/lib/waybill/ca-certificates.crt"
        public = (root.path / bundled[1:]).read_text()
        self.assertGreater(public.count("BEGIN CERTIFICATE"), 100)
        with Receiver(tls=world.tls) as receiver:
            def is_trusted():
                store = root.store_with(new_events(1), f"sqlite:{next(NUMBERS)}.db")
                receiver.requests.clear()
                with root.running("relay", "--store", store, "--to", f"https://{NAME}:{receiver.port}/") as relay:
                    eventually(lambda: receiver.requests or "self-signed certificate" in relay.log(), relay.log)
                return bool(receiver.requests)

            self.assertFalse(is_trusted())
            root.write(bundled, public + world.authority)
            self.assertTrue(is_trusted())
            for file in ("/etc/ssl/ca-bundle.pem", "/etc/pki/tls/certs/ca-bundle.crt",
                         "/etc/ssl/certs/ca-certificates.crt"):
                root.write(file, public)
                self.assertFalse(is_trusted(), file)
                root.write(file, world.authority)
                self.assertTrue(is_trusted(), file)

    def test_time_zones_encodings_brokers_and_the_dashboard_are_there(self):
        root = Root.with_tarball()
        run(TOOLS / "mysql-server", "client", "mysql9", world.folder / "mysql", "-e", "CREATE DATABASE zoned")
        root.waybill("init", "--store", world.mysql.rpartition("/")[0] + "/zoned?time_zone=Asia/Shanghai")
        event = new_events(1)[0] | {"event_payload": {"city": "上海"}}
        root.write("/tmp/events.ndjson", json.dumps(event, ensure_ascii=False).encode("gbk"))
        store = root.store_with([])
        root.waybill("put", "--store", store, "--encoding", "gbk", "events.ndjson")
        self.assert_delivered([root.waybill("relay", "--store", store, "--to", "stdout:", "--drain")], [event])
        for scheme in ("amqp", "kafka", "mqtt", "nats"):
            root.waybill("relay", "--store", store, "--to", f"{scheme}://127.0.0.1:1/orders", "--check")
        with root.running("serve", "--store", store, "--listen", "0") as server:
            address = eventually(lambda: re.search(r"http://127\.0\.0\.1:\d+", server.log()), server.log)[0]
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(address) as page:
                self.assertIn(b"<title>Waybill", page.read())

    def test_the_process_looks_like_any_other_and_reloads(self):
        root, events = Root.with_tarball(), new_events(1)
        store = root.store_with([])
        with Receiver() as first, Receiver() as second:
            root.write("/tmp/relay.toml", f'to = "{first.url}"\n')
            words = ["relay", "--store", store, "--config", "relay.toml", "--listen", "127.0.0.1:9464"]
            with root.running(*words) as relay:
                eventually(lambda: "port 9464" in relay.log(), relay.log)
                self.assertEqual(Path(f"/proc/{relay.pid}/cmdline").read_text(), "\0".join([*root.command, *words, ""]))
                self.assertEqual(Path(f"/proc/{relay.pid}/comm").read_text(), "waybill\n")
                root.write("/tmp/relay.toml", f'to = "{second.url}/?mode=structured"\n')
                relay.send_signal(signal.SIGHUP)
                eventually(lambda: relay.log().count("port 9464") == 2, relay.log)
                root.store_with(events)
                self.assert_delivered([eventually(lambda: second.requests, relay.log)[0].body], events)

    def test_a_link_works_and_programs_inherit_nothing_of_the_bundle(self):
        folder = world.new_folder()
        (folder / "waybill").symlink_to(world.top / "bin/waybill")
        options = {"cwd": folder, "env": {"PATH": "/usr/bin", "WAYBILL_STORE": "sqlite:events.db"}}
        run("./waybill", "init", **options)
        run("./waybill", "put", text=lines_of(new_events(1)), **options)
        (folder / "handler").write_text("#!/bin/sh\nenv >seen\n")
        (folder / "handler").chmod(0o755)
        run("./waybill", "relay", "--to", "exec:./handler", "--drain", **options)
        names = {line.partition("=")[0] for line in (folder / "seen").read_text().splitlines()}
        self.assertEqual({name for name in names if not name.startswith(("WAYBILL_", "CE_"))}, {"PATH", "PWD"})

    def test_a_copy_without_its_libraries_says_what_to_do(self):
        copy = shutil.copy(world.top / "bin/waybill", world.new_folder())
        done = subprocess.run([copy, "--version"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 127)
        self.assertIn("keep bin/ and lib/ of the archive together", done.stderr)

    def test_pip_and_npm_install_the_same_program(self):
        version = run(world.top / "bin/waybill", "--version")
        self.assertRegex(version, r"^waybill \d+\.\d+\.\d+ \([0-9a-f]{8,}(-modified)?\)$")
        folder = Path(tempfile.mkdtemp(dir=world.folder))  # A virtual environment refuses a colon.
        run(sys.executable, "-m", "venv", folder)
        run(folder / "bin/pip", "install", "--no-index", world.file("waybill_bin-*.whl"))
        self.assertEqual(run(folder / "bin/waybill", "--version"), version)
        (folder / "package.json").write_text("{}")
        run("npm", "install", "--offline", "--cache", "cache", shutil.copy(world.file("waybill-bin-*.tgz"), folder),
            cwd=folder)
        self.assertEqual(run(folder / "node_modules/.bin/waybill", "--version"), version)

    def test_java_processes_share_one_copy_of_the_jars_program(self):
        classes, folder = Path(tempfile.mkdtemp(dir=world.folder)), world.new_folder()  # A class path has no colons.
        (classes / "Unpack.java").write_text(UNPACK)
        run("javac", "-d", classes, "-sourcepath", TOOLS / "clients/java/src/main/java", classes / "Unpack.java")
        unpack = ["java", "-cp", f"{classes}:{shutil.copy(world.file('waybill-bin-*.jar'), classes)}", "Unpack", folder]
        with ThreadPoolExecutor(3) as threads:
            [program] = set(threads.map(lambda _: run(*unpack), range(3)))
        run("diff", "--recursive", "--exclude=lock", world.top, Path(program).parents[1])
        self.assertEqual(run(program, "--version"), run(world.top / "bin/waybill", "--version"))
        run("mount", "-t", "tmpfs", "-o", "noexec", "none", folder)
        self.assertRegex(subprocess.run(unpack, capture_output=True, text=True).stderr, "noexec.*unpack-folder")

    def test_the_tarball_is_small_and_has_the_license_of_each_library(self):
        self.assertLessEqual(world.file("waybill-*-amd64.tar.gz").stat().st_size, 25_000_000)
        documents = world.top / "share/doc/waybill"
        parts = (documents / "THIRD-PARTY").read_text().partition("LICENSE\n")[2].splitlines()
        listed = {name: (notice, terms) for name, notice, _, _, terms in (part.split(maxsplit=4) for part in parts)}
        self.assertLessEqual({library.name for library in (world.top / "lib/waybill").glob("lib*.so.*")}, set(listed))
        for name, (notice, terms) in listed.items():
            self.assertTrue((documents / "licenses" / notice).read_bytes(), name)
            self.assertNotRegex(terms, r"^A?GPL\S*$", name)


if __name__ == "__main__":
    if os.getpid() != 1:
        as_root = [] if os.getuid() == 0 else ["sudo", "-n", "--preserve-env", "env", f"PATH={os.environ['PATH']}"]
        with tempfile.TemporaryDirectory(prefix="waybill-portable.", dir="/tmp") as place:  # A socket's path is short.
            sys.exit(subprocess.call([*as_root, "unshare", "--mount-proc", "--net", "--pid", "--kill-child",
                                      sys.executable, "-B", __file__, place, *sys.argv[1:]]))
    run("mount", "-t", "tmpfs", "-o", "mode=755", "none", sys.argv[1])
    run("ip", "link", "set", "lo", "up", env={"PATH": "/usr/bin:/usr/sbin:/sbin"})
    place, given, *roots = (Path(word).resolve() for word in sys.argv[1:])
    world = World(place, given, roots)
    unittest.main(argv=[sys.argv[0], "-v"])
