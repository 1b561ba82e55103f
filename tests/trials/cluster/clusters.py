"""Database servers that form a cluster, and the network between them."""

import contextlib
import os
import re
import socket
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pymysql

from tests.support.testkit import PATIENCE, TOOLS, Server, VirtualAddress, changed, eventually, run

# Galera runs wsrep_sst_copy of this folder, and `ip` is in sbin.
WITH_PATH = ["env", f"PATH={Path(__file__).resolve().parent}:{os.environ['PATH']}:/usr/sbin:/sbin"]


def store_of(node):
    return changed(node.socket_url, attempts=1_000_000)


def wait_until(what, condition):
    """A node refuses queries while it joins or leaves, and three that share a machine may need long for that."""
    return eventually(condition, what, seconds=2 * PATIENCE, step=lambda: time.sleep(0.1), despite=pymysql.Error)


def side_by_side(work, items):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(work, items))


def is_installed(kind):
    with tempfile.TemporaryDirectory() as empty:
        return "is not installed" not in run(TOOLS / "mysql-server", "client", kind, empty, status=None).stderr


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def new_nodes(stack, folder, kind, count):
    return [Server.of(stack, kind, "--performance-schema=OFF", folder=folder / f"node{number}")
            for number in range(1, count + 1)]


class Namespaces:
    """A network namespace for each node, joined by a bridge that is in a further one. A cut drops packets silently."""

    name = "network namespaces"

    @staticmethod
    def available():
        probe = "ip link add name hub type bridge && ip link add name near type veth peer name far"
        return run(*WITH_PATH, "unshare", "--net", "sh", "-c", probe, status=None).returncode == 0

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
        return holder.pid, [*WITH_PATH, "nsenter", f"--net=/proc/{holder.pid}/ns/net"]

    @staticmethod
    def ip(inside, *commands):
        run(*inside, "ip", "-batch", "-", stdin="\n".join(commands) + "\n")

    def attach(self, node, number):
        pid, node.launcher = self.new()
        node.ip, node.port, node.transfer_port = f"192.0.2.{number}", 4567, 4568
        self.ip(self.hub, f"link add name {node.name} type veth peer name wire netns {pid}",
                f"link set {node.name} master hub up")
        self.ip(node.launcher, "link set lo up", f"address add {node.ip}/24 dev wire", "link set wire up")

    def cut(self, node):
        self.ip(self.hub, f"link set {node.name} nomaster")

    def mend(self, node):
        self.ip(self.hub, f"link set {node.name} master hub")


class Loopback:
    """Without the right to make namespaces: a node is told to drop its connections to the others."""

    name = "gmcast.isolate"

    def attach(self, node, _number):
        node.launcher = WITH_PATH
        node.ip, node.port, node.transfer_port = "127.0.0.1", free_port(), free_port()

    def cut(self, node):
        node.sql("SET GLOBAL wsrep_provider_options = 'gmcast.isolate=1'")

    def mend(self, node):
        node.sql("SET GLOBAL wsrep_provider_options = 'gmcast.isolate=0'")


class Galera:
    """Three MariaDB nodes that all take writes. Waybill's settings are the server's defaults, not doctor's."""

    def __init__(self, stack, folder, namespaces=True):
        self.network = Namespaces(stack) if namespaces and Namespaces.available() else Loopback()
        self.nodes = self.for_relays = self.for_writer = new_nodes(stack, folder, "mariadb", 3)
        for number, node in enumerate(self.nodes, 1):
            self.network.attach(node, number)
        for node in self.nodes:
            node.options += tuple(self.options(node))
        first, *others = self.nodes
        first.start("--wsrep-new-cluster")
        for node in others:
            node.start()
        self.wait_until_whole()

    def options(self, node):
        provider = (f"gmcast.listen_addr=tcp://{node.ip}:{node.port};ist.recv_addr={node.ip}:{node.transfer_port};"
                    "gcache.size=128M;evs.suspect_timeout=PT3S;pc.announce_timeout=PT1S")
        return ["--wsrep-on=ON", "--wsrep-provider=/usr/lib/galera/libgalera_smm.so", "--wsrep-sst-method=copy",
                "--wsrep-cluster-address=gcomm://" + ",".join(f"{one.ip}:{one.port}" for one in self.nodes),
                f"--wsrep-node-address={node.ip}:{node.port}", f"--wsrep-node-name={node.name}",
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
        with contextlib.suppress(AssertionError):
            node.start("--wsrep-recover")
        position = re.findall(r"Recovered position: (\S+)", node.logged())[-1]
        node.start(f"--wsrep-start-position={position}")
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
        node.start()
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
        self.nodes = new_nodes(stack, folder, "mysql9", 2)
        side_by_side(self.start, self.nodes)
        self.moving = VirtualAddress(folder / "moving")
        self.for_relays, self.for_writer = [*self.nodes, self.moving], [self.moving]
        self.primary, self.replica = self.nodes
        self.follow()
        self.open_primary()

    def start(self, node):
        node.start(f"--server-id={self.nodes.index(node) + 1}", "--log-bin=binlog", "--relay-log=relay",
                   "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--super-read-only=ON",
                   "--plugin-load-add=semisync_source.so;semisync_replica.so", "--rpl-semi-sync-replica-enabled=ON",
                   "--rpl-semi-sync-source-timeout=4294967295", "--innodb-redo-log-capacity=64M")

    def follow(self):
        self.primary.sql("SET GLOBAL rpl_semi_sync_source_enabled = ON")
        self.replica.follow(self.primary)
        wait_until("the replica to connect", lambda: self.primary.status("Rpl_semi_sync_source_clients") == "1")

    def open_primary(self):
        self.primary.sql("SET GLOBAL read_only = OFF")
        self.moving.move_to(self.primary)

    def promote(self, transactions=None):
        self.replica.promote(transactions)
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
        self.promote()
        self.open_primary()

    def ask(self, statement):
        return [self.primary.sql(statement)]
