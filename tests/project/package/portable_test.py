"""portable_test.py BUILD|RELEASE [ROOT...]: the portable program, in an empty root and wherever else it is installed.

A build's folder is packed first; a folder of tools/release is taken as it is. The main job also runs in each ROOT, such
as one that debootstrap made, which stays unchanged. WAYBILL_EVENTS may name an NDJSON file to take the events from.
Takes root or sudo, and runs in namespaces of its own with servers of its own. ARM programs run under qemu-user.
"""

import contextlib
import ctypes
import hashlib
import itertools
import json
import os
import re
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import sys
import tarfile
import tempfile
import threading
import unittest
import urllib.request
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests import ROOT
from tests.support.testkit import PATIENCE, Receiver, eventually

TOOLS = ROOT / "tools"
NAME = "hooks.shop.test"
INSTALLED = "/my tools:waybill"  # The C library splits its lists of folders at blanks and colons.
NUMBERS = itertools.count()
EMULATORS = {"amd64": [], "arm64": ["qemu-aarch64"], "armhf": ["qemu-arm"]}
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


def deny_write_execute():
    """As systemd's MemoryDenyWriteExecute does before Linux 6.3: a filter fails each mprotect() with PROT_EXEC."""
    load, if_equal, if_set, answer = 0x20, 0x15, 0x45, 0x06
    mprotect, execute, refuse, allow = 10, 4, 0x50001, 0x7fff0000
    steps = [(load, 0, 0, 0), (if_equal, 0, 3, mprotect), (load, 0, 0, 32), (if_set, 0, 1, execute),
             (answer, 0, 0, refuse), (answer, 0, 0, allow)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    prctl, set_seccomp, set_mdwe = ctypes.CDLL(None).prctl, 22, 65
    assert prctl(set_seccomp, 2, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
    prctl(set_mdwe, 1, 0, 0, 0)  # systemd's way on newer kernels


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
            run(sys.executable, "-B", "-m", "tools.packaging.release.pack", given, "amd64", self.release)
        self.tops = {}  # The unpacked tarballs, by their parts of tools/release.
        for tarball in self.release.glob("waybill-*-linux-*.tar.gz"):
            top = self.tops[tarball.name.partition("-linux-")[2].removesuffix(".tar.gz")] = self.new_folder()
            run("tar", "-C", top, "--strip-components=1", "-xf", tarball)
        self.top, self.whole = self.tops["amd64"], sorted({"amd64", "arm64"} & set(self.tops))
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

    def __init__(self, path, command, user="0:0", home="/tmp", environment=(), architecture="amd64"):
        emulator = [shutil.which(name) for name in EMULATORS[architecture]]
        for program in emulator:  # Its libraries are of no use to an ARM program.
            run("cp", "--parents", program, *re.findall(r"/\S+", run("ldd", program)), path)
        self.path, self.command, self.restrict = path, [*emulator, *command], None
        self.start = [shutil.which("unshare"), f"--root={path}", f"--wd={home}",
                      *map("--set{}={}".format, ("uid", "gid"), user.split(":"))]
        self.environment = dict(pair.split("=", 1) for pair in environment)
        for name in ("dev", "proc", "tmp"):
            (path / name).mkdir(exist_ok=True)
        for name in ("dev", "proc"):
            run("mount", "--bind", f"/{name}", path / name)

    @classmethod
    def with_tarball(cls, base=None, architecture="amd64"):
        path = world.new_folder()
        if base:
            changes, work = (tempfile.mkdtemp(dir=world.folder) for _ in range(2))
            run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={base},upperdir={changes},workdir={work}", path)
            (path / "etc/resolv.conf").unlink(missing_ok=True)
        shutil.copytree(world.tops[architecture], path / INSTALLED[1:])
        return cls(path, [f"{INSTALLED}/bin/waybill"], architecture=architecture)

    def write(self, name, data):
        file = self.path / name.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(data if isinstance(data, bytes) else data.encode())

    def waybill(self, *words, text=""):
        return run(*self.start, *self.command, *words, text=text, env=self.environment, preexec_fn=self.restrict)

    @contextlib.contextmanager
    def running(self, *words):
        with tempfile.NamedTemporaryFile("r") as log, \
                subprocess.Popen([*self.start, *self.command, *words], env=self.environment, stderr=log,
                                 preexec_fn=self.restrict) as process:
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

    def test_the_portable_program_delivers_events_without_any_system_library(self):
        for base, architecture in [*((None, one) for one in world.whole), *((one, "amd64") for one in world.roots)]:
            with self.subTest(root=base, architecture=architecture):
                root = Root.with_tarball(base, architecture)
                root.restrict = deny_write_execute if architecture == "amd64" else None  # An emulator writes code.
                self.do_main_job(root)

    def test_the_image_delivers_events_with_its_own_entrypoint_and_settings(self):
        with tarfile.open(world.file("*-linux.oci.tar" if len(world.whole) > 1 else "*-linux-amd64.oci.tar")) as image:
            def blob(entry):
                data = image.extractfile("blobs/" + entry["digest"].replace(":", "/")).read()
                self.assertEqual((f"sha256:{hashlib.sha256(data).hexdigest()}", len(data)),
                                 (entry["digest"], entry["size"]))
                return data

            [named] = json.load(image.extractfile("index.json"))["manifests"]
            entries = json.loads(blob(named)).get("manifests", [named])
            self.assertEqual([entry["platform"]["architecture"] for entry in entries], world.whole)
            for entry, architecture in zip(entries, world.whole, strict=True):
                manifest, path = json.loads(blob(entry)), world.new_folder()
                config = json.loads(blob(manifest["config"]))
                self.assertEqual(config["architecture"], architecture)
                for layer in manifest["layers"]:
                    subprocess.run(["tar", "-C", path, "-xz"], input=blob(layer), check=True)
                (name,), user, home, variables = map(config["config"].get, ("Entrypoint", "User", "WorkingDir", "Env"))
                self.assertNotEqual(user.partition(":")[0], "0")
                # qemu does not search the PATH.
                command = [name if architecture == "amd64" else Path("/usr/local/bin", name)]
                self.do_main_job(Root(path, command, user, home, variables, architecture))

    def test_each_tarball_delivers_a_file_in_another_encoding(self):
        for part, top in world.tops.items():
            with self.subTest(part):
                folder, event = world.new_folder(), new_events(1)[0] | {"event_payload": {"city": "上海"}}
                (folder / "events.ndjson").write_text(json.dumps(event, ensure_ascii=False), "gbk")
                command = [*EMULATORS[part.removesuffix("-device")], top / "bin/waybill"]
                for words in ("init", "put --encoding gbk events.ndjson", "relay --to mqtt://127.0.0.1:1/t --check",
                              "relay --to stdout: --drain"):
                    printed = run(*command, *words.split(), "--store", "sqlite:events.db", cwd=folder)
                self.assert_delivered([printed], [event])

    def test_the_ca_certificates_come_from_the_system_or_else_from_the_bundle(self):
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

    def test_the_tarball_has_working_time_zones_encodings_broker_clients_and_dashboard(self):
        for architecture in world.whole:
            with self.subTest(architecture):
                self.use_the_bundled_parts(Root.with_tarball(architecture=architecture), f"zoned_{architecture}")

    def use_the_bundled_parts(self, root, database):
        run(TOOLS / "mysql-server", "client", "mysql9", world.folder / "mysql", "-e", f"CREATE DATABASE {database}")
        # Debian 13 has the older names of zones in a package of their own.
        root.waybill("init", "--store", world.mysql.rpartition("/")[0] + f"/{database}?time_zone=Asia/Chongqing")
        event = new_events(1)[0] | {"event_payload": {"city": "上海"}}
        root.write("/tmp/events.ndjson", json.dumps(event, ensure_ascii=False).encode("gbk"))
        store = root.store_with([])
        root.waybill("put", "--store", store, "--encoding", "gbk", "events.ndjson")
        self.assert_delivered([root.waybill("relay", "--store", store, "--to", "stdout:", "--drain")], [event])
        for scheme in ("amqp", "kafka", "mqtt", "nats", "redis"):
            root.waybill("relay", "--store", store, "--to", f"{scheme}://127.0.0.1:1/orders", "--check")
        with root.running("serve", "--store", store, "--listen", "0") as server:
            address = eventually(lambda: re.search(r"http://127\.0\.0\.1:\d+", server.log()), server.log)[0]
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(address) as page:
                self.assertIn(b"<title>Waybill", page.read())

    def test_the_bundled_database_clients_pass_the_tls_login_tests(self):
        for kind, cases in (("mariadb", "MysqlTls"), ("postgres", "PostgresTls")):
            run(sys.executable, "-B", ROOT / "tests/integration/log/login_test.py", cases,
                env=os.environ | {"WAYBILL_COMMAND": str(world.top / "bin/waybill"), "WAYBILL_TEST_DATABASE": kind})

    def test_the_bundled_curl_and_mosquitto_pass_the_aws_and_mqtt_tests_that_depend_on_their_version(self):
        for file, cases in (("aws_test.py", "arrive_unchanged"), ("mqtt_test.py", "version_3_is_named")):
            run(TOOLS / "broker-server", "python", ROOT / "tests/integration/brokers" / file, "-k", cases,
                env=os.environ | {"WAYBILL_COMMAND": str(world.top / "bin/waybill")})

    def test_the_process_has_a_normal_name_and_command_line_and_reloads_on_sighup(self):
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

    def test_a_symlink_to_the_program_works_and_child_processes_inherit_no_variables_of_the_bundle(self):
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

    def test_a_binary_copied_without_its_libraries_fails_and_says_to_keep_bin_and_lib_together(self):
        copy = shutil.copy(world.top / "bin/waybill", world.new_folder())
        done = subprocess.run([copy, "--version"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 127)
        self.assertIn("keep bin/ and lib/ of the archive together", done.stderr)

    def test_cap_net_bind_service_lets_an_ordinary_user_listen_on_port_80(self):
        path = world.new_folder()
        shutil.copytree(world.top, path / "my tools")
        # The loader must ignore this variable now. Otherwise it would complain that the root lacks the library.
        preload = "LD_PRELOAD=/lib/x86_64-linux-gnu/libm.so.6"
        root = Root(path, ["/my tools/bin/waybill"], user="65534:65534",
                    environment=["TMPDIR=/tmp", preload, "WAYBILL_STORE=sqlite:events.db"])
        (path / "tmp").chmod(0o1777)
        run("setcap", "cap_net_bind_service=ep", path / "my tools/bin/waybill", env={"PATH": "/usr/sbin:/sbin"})
        event = new_events(1)[0] | {"event_payload": {"city": "上海"}}
        root.write("/tmp/events.ndjson", json.dumps(event, ensure_ascii=False).encode("gbk"))
        root.waybill("put", "--store", root.store_with([]), "--encoding", "gbk", "events.ndjson")
        root.write("/etc/pki/tls/certs/ca-bundle.crt", world.authority)
        with Receiver(tls=world.tls) as receiver, root.running(
                "relay", "--to", f"https://{NAME}:{receiver.port}/?mode=structured", "--listen", "80") as relay:
            self.assert_delivered([eventually(lambda: receiver.requests, relay.log)[0].body], [event])
            eventually(lambda: "port 80" in relay.log(), relay.log)
            self.assertNotIn("LD_PRELOAD", relay.log())


class Packages(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(dir=world.folder))  # Neither venv nor a class path takes a colon.
        self.version = run(world.top / "bin/waybill", "--version")
        self.assertRegex(self.version, r"^waybill \d+\.\d+\.\d+ \([0-9a-f]{8,}(-modified)?\)$")

    def test_pip_installs_on_every_platform_and_the_client_finds_the_program(self):
        run(sys.executable, "-m", "venv", self.folder)
        (self.folder / "release").symlink_to(world.release)
        install = [self.folder / "bin/pip", "install", "--no-index", "-f", self.folder / "release", "waybill-bin"]
        run(*install)
        self.assertEqual(run(self.folder / "bin/waybill", "--version"), self.version)
        for platform, architecture in (("musllinux_1_1_x86_64", "amd64"), ("manylinux_2_17_aarch64", "arm64"),
                                       ("macosx_14_0_arm64", None), ("win_amd64", None)):
            with self.subTest(platform):
                target = self.folder / platform
                run(*install, "--target", target, "--platform", platform, "--only-binary=:all:")
                found = run(sys.executable, "-Bc", "import waybill._program as p; print(p.find_program(None))",
                            env={"PYTHONPATH": f"{target}:{TOOLS}/clients/python/src"})
                self.assertEqual(found, str(target / "bin/waybill") if architecture in world.whole else "waybill")
                if architecture in world.whole:
                    self.assertEqual(run(*EMULATORS[architecture], found, "--version"), self.version)

    def test_a_symlink_into_an_unpacked_wheel_as_made_by_uv_runs_the_program(self):
        with zipfile.ZipFile(world.file("waybill_bin-*x86_64.whl")) as wheel:
            wheel.extractall(self.folder)
        (self.folder / "waybill").symlink_to(*self.folder.glob("*.data/scripts/waybill"))
        (self.folder / "waybill").chmod(0o755)
        self.assertEqual(run(self.folder / "waybill", "--version"), self.version)

    def test_npm_installs_on_every_platform_and_the_command_reports_an_unsupported_architecture(self):
        npm, package = ["npm", "--offline", "--cache", "cache"], self.folder / "node_modules/waybill-bin"
        command = self.folder / "node_modules/.bin/waybill"
        (self.folder / "package.json").write_text("{}")
        run(*npm, "install", shutil.copy(world.file("waybill-bin-*.tgz"), self.folder), cwd=self.folder)
        (self.folder / "mac.cjs").write_text('Object.defineProperty(process, "platform", { value: "darwin" });')
        run(*npm, "ci", cwd=self.folder, env=os.environ | {"NODE_OPTIONS": "--require ./mac.cjs"})
        self.assertEqual(run(command, "--version", env={"PATH": "/nowhere"}), self.version)
        for one in world.whole:
            self.assertEqual(run(*EMULATORS[one], package / f"linux-{one}/bin/waybill", "--version"), self.version)

        elsewhere = [shutil.which("setarch"), "i686", command, "--version"]
        done = subprocess.run(elsewhere, env={"PATH": str(command.parent)}, capture_output=True, text=True)
        self.assertEqual(done.returncode, 127)
        self.assertIn("no program for Linux i686", done.stderr)
        (self.folder / "waybill").symlink_to(world.top / "bin/waybill")
        self.assertEqual(run(*elsewhere, env={"PATH": f"{command.parent}:{self.folder}"}), self.version)

    def test_java_processes_share_one_copy_of_the_jars_program(self):
        classes, folder = self.folder, world.new_folder()
        (classes / "Unpack.java").write_text(UNPACK)
        run("javac", "-d", classes, "-sourcepath", TOOLS / "clients/java/src/main/java", classes / "Unpack.java")
        unpack = ["java", "-cp", f"{classes}:{shutil.copy(world.file('waybill-bin-*.jar'), classes)}", "Unpack", folder]
        with ThreadPoolExecutor(3) as threads:
            [program] = set(threads.map(lambda _: run(*unpack), range(3)))
        run("diff", "--recursive", "--exclude=lock", world.top, Path(program).parents[1])
        self.assertEqual(run(program, "--version"), self.version)
        if "arm64" in world.whole:
            program = run("java", "-Dos.arch=aarch64", *unpack[1:])
            self.assertEqual(run(*EMULATORS["arm64"], program, "--version"), self.version)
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

    def test_the_sbom_names_the_libraries_that_run_and_they_are_current(self):
        documents = world.top / "share/doc/waybill"
        self.assertEqual(world.file("*-amd64.cdx.json").read_bytes(), (documents / "sbom.cdx.json").read_bytes())
        versions = {one["name"]: one["version"].partition("-")[0]
                    for one in json.loads((documents / "sbom.cdx.json").read_text())["components"]}
        self.assertEqual(set(versions), {path.name for path in (documents / "licenses").iterdir()} - {"common"})
        for name, least in {"libsqlite3-0": [3, 46], "libpq5": [17], "libssl3t64": [3, 5], "libcurl4t64": [8, 14],
                            "librdkafka1": [2, 8]}.items():
            self.assertGreaterEqual(list(map(int, versions[name].split("."))), least, name)
        # SQLite writes its version into the file's header. This machine has an older one, which must not be used.
        run(world.top / "bin/waybill", "init", "--store", "sqlite:events.db", cwd=self.folder)
        used = int.from_bytes((self.folder / "events.db").read_bytes()[96:100], "big")
        self.assertEqual(f"{used // 10**6}.{used // 1000 % 1000}.{used % 1000}", versions["libsqlite3-0"])


if __name__ == "__main__":
    if os.getpid() != 1:
        as_root = [] if os.getuid() == 0 else ["sudo", "-n", "--preserve-env", "env", f"PATH={os.environ['PATH']}"]
        with tempfile.TemporaryDirectory(prefix="waybill-portable.", dir="/tmp") as place:  # A socket's path is short.
            sys.exit(subprocess.call([*as_root, "unshare", "--mount-proc", "--net", "--pid", "--kill-child",
                                      "env", f"PYTHONPATH={ROOT}",  # sudo drops it
                                      sys.executable, "-B", __file__, place, *sys.argv[1:]]))
    run("mount", "-t", "tmpfs", "-o", "mode=755", "none", sys.argv[1])
    run("ip", "link", "set", "lo", "up", env={"PATH": "/usr/bin:/usr/sbin:/sbin"})
    place, given, *roots = (Path(word).resolve() for word in sys.argv[1:])
    world = World(place, given, roots)
    unittest.main(argv=[sys.argv[0], "-v"])
