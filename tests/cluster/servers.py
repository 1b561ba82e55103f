"""Database servers that form a cluster, and the network between them."""

import contextlib
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pymysql

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from testkit import PATIENCE, eventually  # noqa: E402

HERE = Path(__file__).resolve().parent
SERVER = HERE.parents[1] / "tools/mysql-server"
ENVIRONMENT = {**os.environ, "PATH": f"{HERE}:{os.environ['PATH']}:/usr/sbin:/sbin"}


def run(*words, check=True, **how):
    done = subprocess.run([str(word) for word in words], env=ENVIRONMENT, capture_output=True, text=True, **how)
    if check and done.returncode != 0:
        raise RuntimeError(f"{' '.join(done.args)}: exit status {done.returncode}\n{done.stderr}")
    return done


def wait_until(what, condition):
    """A node refuses queries while it joins or leaves, and three that share a machine may need long for that."""
    return eventually(condition, what, seconds=2 * PATIENCE, step=lambda: time.sleep(0.1), despite=pymysql.Error)


def side_by_side(work, items):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(work, items))


def is_installed(kind):
    with tempfile.TemporaryDirectory() as empty:
        return "is not installed" not in run(SERVER, "client", kind, empty, check=False).stderr


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


class Address:
    """Where clients find a server: a Unix socket, which they reach from any network namespace."""

    def __init__(self, path):
        self.path, self.name = path, path.parent.name

    def url(self):
        return f"mysql://waybill:waybill@localhost/waybill?socket={self.path}&indexes=lean&attempts=1000000"

    def connect(self, **how):
        return pymysql.connect(unix_socket=str(self.path), user="waybill", password="waybill", database="waybill",
                               autocommit=True, read_timeout=2 * PATIENCE, **how)

    def sql(self, *statements):
        """The rows of the last."""
        with self.connect() as connection, connection.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)
            return cursor.fetchall()

    def status(self, name):
        return self.sql(f"SHOW GLOBAL STATUS LIKE '{name}'")[0][1]


class Server(Address):
    def __init__(self, kind, folder):
        super().__init__(folder / "socket")
        self.kind, self.folder, self.inside = kind, folder, []

    def start(self, *options, check=True):
        run(*self.inside, SERVER, "start", self.kind, self.folder, "--", "--performance-schema=OFF", *options,
            check=check)

    def stop(self):
        run(SERVER, "stop", self.folder)

    def kill(self):
        run(SERVER, "kill", self.folder, check=False)


class Namespaces:
    """A network namespace for each node, joined by a bridge that is in a further one. A cut drops packets silently."""

    name = "network namespaces"

    @staticmethod
    def available():
        probe = "ip link add name hub type bridge && ip link add name near type veth peer name far"
        return bool(shutil.which("unshare")) and run("unshare", "--net", "sh", "-c", probe, check=False).returncode == 0

    def __init__(self, stack):
        self.stack = stack
        self.hub = self.new()[1]
        self.ip(self.hub, "link add name hub type bridge", "link set hub up")

    def new(self):
        """It lasts as long as a process that waits for the end of this one's pipe."""
        holder = self.stack.enter_context(subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "echo && exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        if not holder.stdout.readline():
            raise RuntimeError("unshare made no network namespace")
        return holder.pid, ["nsenter", f"--net=/proc/{holder.pid}/ns/net"]

    @staticmethod
    def ip(inside, *commands):
        run(*inside, "ip", "-batch", "-", input="\n".join(commands) + "\n")

    def attach(self, node, number):
        pid, node.inside = self.new()
        node.host, node.port, node.transfer_port = f"192.0.2.{number}", 4567, 4568
        self.ip(self.hub, f"link add name {node.name} type veth peer name wire netns {pid}",
                f"link set {node.name} master hub up")
        self.ip(node.inside, "link set lo up", f"address add {node.host}/24 dev wire", "link set wire up")

    def cut(self, node):
        self.ip(self.hub, f"link set {node.name} nomaster")

    def mend(self, node):
        self.ip(self.hub, f"link set {node.name} master hub")


class Loopback:
    """Without the right to make namespaces: a node is told to drop its connections to the others."""

    name = "gmcast.isolate"

    def attach(self, node, _number):
        node.host, node.port, node.transfer_port = "127.0.0.1", free_port(), free_port()

    def cut(self, node):
        node.sql("SET GLOBAL wsrep_provider_options = 'gmcast.isolate=1'")

    def mend(self, node):
        node.sql("SET GLOBAL wsrep_provider_options = 'gmcast.isolate=0'")


class Galera:
    """Three MariaDB nodes that all take writes. Waybill's settings are the server's defaults, not doctor's."""

    def __init__(self, stack, folder, namespaces=True):
        self.network = Namespaces(stack) if namespaces and Namespaces.available() else Loopback()
        self.nodes = [Server("mariadb", folder / f"node{number}") for number in (1, 2, 3)]
        self.for_relays = self.for_producers = self.nodes
        for number, node in enumerate(self.nodes, 1):
            self.network.attach(node, number)
            stack.callback(node.kill)
        first, *others = self.nodes
        first.start(*self.options(first), "--wsrep-new-cluster")
        for node in others:
            node.start(*self.options(node))
        self.wait_until_whole()

    def options(self, node):
        provider = (f"gmcast.listen_addr=tcp://{node.host}:{node.port};ist.recv_addr={node.host}:{node.transfer_port};"
                    "gcache.size=128M;evs.suspect_timeout=PT3S;pc.announce_timeout=PT1S")
        return ["--wsrep-on=ON", "--wsrep-provider=/usr/lib/galera/libgalera_smm.so", "--wsrep-sst-method=copy",
                "--wsrep-cluster-address=gcomm://" + ",".join(f"{one.host}:{one.port}" for one in self.nodes),
                f"--wsrep-node-address={node.host}:{node.port}", f"--wsrep-node-name={node.name}",
                f"--wsrep-provider-options={provider}", "--binlog-format=ROW", "--innodb-autoinc-lock-mode=2",
                "--innodb-log-file-size=96M"]

    def wait_until_whole(self):
        wanted = {("wsrep_cluster_size", "3"), ("wsrep_local_state_comment", "Synced"), ("wsrep_ready", "ON")}
        wait_until("three nodes in step",
                   lambda: all(wanted <= set(node.sql("SHOW GLOBAL STATUS LIKE 'wsrep%'")) for node in self.nodes))

    def others(self, node):
        return [one for one in self.nodes if one is not node]

    @contextlib.contextmanager
    def killed(self, node):
        node.kill()
        # A node that returns before it was missed holds up the others for evs.install_timeout.
        wait_until(f"{node.name} to be missed", lambda: self.others(node)[0].status("wsrep_cluster_size") == "2")
        yield
        # As galera_recovery does: a run that only logs how far the data are, so that the node fetches just the rest.
        node.start(*self.options(node), "--wsrep-recover", check=False)
        position = re.findall(r"Recovered position: (\S+)", (node.folder / "log").read_text(errors="replace"))[-1]
        node.start(*self.options(node), f"--wsrep-start-position={position}")
        self.wait_until_whole()

    @contextlib.contextmanager
    def cut_off(self, node):
        self.network.cut(node)
        try:
            wait_until(f"{node.name} to lose its quorum", lambda: node.status("wsrep_cluster_status") != "Primary")
            yield
        finally:
            self.network.mend(node)
        self.wait_until_whole()

    def restart(self, node):
        node.stop()
        node.start(*self.options(node))
        self.wait_until_whole()

    def conflicts(self):
        """Since each node's start."""
        return sum(int(node.status(name)) for node in self.nodes
                   for name in ("wsrep_local_cert_failures", "wsrep_local_bf_aborts"))

    def ask(self, statement):
        """The answer of each node, once it has applied all that is committed."""
        return side_by_side(lambda node: node.sql("SET wsrep_sync_wait = 1", statement), self.nodes)


class Replicated:
    """A MySQL 9 primary and its semi-synchronous replica. `moving` leads to the primary, as a virtual address would."""

    def __init__(self, stack, folder):
        self.nodes = [Server("mysql9", folder / f"node{number}") for number in (1, 2)]
        for node in self.nodes:
            stack.callback(node.kill)
        side_by_side(self.start, self.nodes)
        (folder / "moving").mkdir()
        self.moving = Address(folder / "moving/socket")
        self.for_relays, self.for_producers = [*self.nodes, self.moving], [self.moving]
        self.primary, self.replica = self.nodes
        self.follow()
        self.open_primary()

    def start(self, node):
        node.start(f"--server-id={self.nodes.index(node) + 1}", "--log-bin=binlog", "--relay-log=relay",
                   "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--super-read-only=ON",
                   "--plugin-load-add=semisync_source.so;semisync_replica.so", "--rpl-semi-sync-replica-enabled=ON",
                   "--rpl-semi-sync-source-timeout=4294967295", "--innodb-redo-log-capacity=64M")
        # PyMySQL can't log in for the first time without a package for RSA.
        run(SERVER, "client", node.kind, node.folder, "--execute=DO 0")

    def follow(self):
        port = int((self.primary.folder / "port").read_text())
        self.primary.sql("SET GLOBAL rpl_semi_sync_source_enabled = ON")
        self.replica.sql(f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, "
                         "SOURCE_USER = 'waybill', SOURCE_PASSWORD = 'waybill', SOURCE_SSL = 1, "
                         "SOURCE_AUTO_POSITION = 1", "START REPLICA")
        wait_until("the replica to connect", lambda: self.primary.status("Rpl_semi_sync_source_clients") == "1")

    def open_primary(self):
        self.primary.sql("SET GLOBAL read_only = OFF")
        link = self.moving.path.with_name("next")
        link.symlink_to(self.primary.path)
        link.replace(self.moving.path)

    def promote(self, transactions):
        wait_until("the replica to catch up",
                   lambda: self.replica.sql(f"SELECT GTID_SUBSET('{transactions}', @@gtid_executed)")[0][0])
        self.replica.sql("STOP REPLICA", "RESET REPLICA ALL")
        self.primary, self.replica = self.replica, self.primary

    def switch_over(self):
        self.promote(self.primary.sql("SET GLOBAL super_read_only = ON", "SELECT @@gtid_executed")[0][0])
        self.replica.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
        self.follow()
        self.open_primary()

    def fail_over(self):
        """For good: the old primary may hold transactions that nobody was told of, and would have to be rebuilt."""
        self.primary.kill()
        self.nodes.remove(self.primary)
        self.replica.sql("STOP REPLICA IO_THREAD")
        with self.replica.connect(cursorclass=pymysql.cursors.DictCursor) as connection, connection.cursor() as cursor:
            cursor.execute("SHOW REPLICA STATUS")
            received = cursor.fetchone()["Retrieved_Gtid_Set"]
        self.promote(received)
        self.open_primary()

    def ask(self, statement):
        return [self.primary.sql(statement)]
