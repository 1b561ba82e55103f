"""A folder with a store, the waybill command and the programs it delivers to."""

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
from pathlib import Path

from tests.support.testkit import PATIENCE, Receiver, Reply, eventually, rounds  # noqa: F401
from tests.support.testkit.certificates import new_certificate  # noqa: F401

WAYBILL = os.environ["WAYBILL_COMMAND"]
NODE_FOLDER = os.environ.get("WAYBILL_INTEROP_NODE")


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def answers(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class ConnectProxy:
    """Takes CONNECT and passes bytes on, whatever host is asked for, to a port of this machine."""

    def __init__(self, target):
        self.asked = []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.target = target
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            request = b""
            while not request.endswith(b"\r\n\r\n"):
                request += client.recv(1)
            self.asked.append(request.split(b"\r\n")[0].decode())
            client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            threading.Thread(target=self.join, args=(client,), daemon=True).start()

    def join(self, client):
        with client, socket.create_connection(("127.0.0.1", self.target)) as server:
            back = threading.Thread(target=self.copy, args=(server, client), daemon=True)
            back.start()
            self.copy(client, server)
            back.join()

    @staticmethod
    def copy(source, sink, count=lambda _: None):
        with contextlib.suppress(OSError):
            while block := source.recv(65536):
                count(len(block))
                sink.sendall(block)
            sink.shutdown(socket.SHUT_WR)

    def close(self):
        self.listener.close()


class World:
    def __init__(self):
        self.folder = Path(tempfile.mkdtemp(prefix="waybill-interop."))
        self.running = []
        self.waybill("init")

    def close(self):
        for process in self.running:
            if process.stdout:
                process.stdout.close()
            if process.poll() is None:
                process.kill()
            process.wait()
        shutil.rmtree(self.folder)

    def waybill(self, verb, *words, stdin="", status=0, store="sqlite:events.db", **environment):
        done = subprocess.run([WAYBILL, verb, "--store", store, *words], cwd=self.folder, input=stdin,
                              capture_output=True, text=True, timeout=PATIENCE, env={**os.environ, **environment})
        if status is not None and done.returncode != status:
            raise AssertionError(f"waybill {verb} ended with {done.returncode}: {done.stderr}")
        return done

    def put(self, events):
        self.waybill("put", stdin="".join(json.dumps(event) + "\n" for event in events))

    def stats(self):
        return json.loads(self.waybill("stats", "--json").stdout)

    def attempts(self):
        """The highest number of failed attempts of an event."""
        lines = self.waybill("list", "--json", "--limit", "20000").stdout.splitlines()
        return max(json.loads(line)["retry_count"] for line in lines)

    def start(self, *command, **more):
        process = subprocess.Popen([str(word) for word in command], cwd=self.folder, text=True, **more)
        self.running.append(process)
        return process

    def relay(self, *words):
        return self.start(WAYBILL, "relay", "--store", "sqlite:events.db", *words, stderr=subprocess.DEVNULL)

    def node(self, program, *words):
        """A program of this folder that says its port in its first line; the port and the process."""
        shutil.copy(Path(__file__).parent / program, NODE_FOLDER)
        process = self.start("node", Path(NODE_FOLDER) / program, *words, stdout=subprocess.PIPE)
        return json.loads(process.stdout.readline())["port"], process

    def nginx(self, servers, port):
        """nginx with these server blocks; returns when the port answers."""
        (self.folder / "nginx.conf").write_text(
            f"daemon off; master_process off; pid {self.folder}/nginx.pid; error_log {self.folder}/nginx.err;\n"
            "events { worker_connections 256; }\n"
            "http { client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fast;\n"
            "uwsgi_temp_path uwsgi; scgi_temp_path scgi; log_format number '$http_ce_id';\n"
            f"access_log {self.folder}/access.log number; {servers} }}\n")
        program = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")
        process = self.start(program, "-p", self.folder, "-c", "nginx.conf", stderr=subprocess.DEVNULL)
        eventually(lambda: answers(port))
        return process

    def logged(self):
        """The event numbers that nginx has seen."""
        log = self.folder / "access.log"
        return log.read_text().split() if log.exists() else []


def stop(process):
    process.send_signal(signal.SIGTERM)
    return process.wait(timeout=PATIENCE)


def event(number, aggregate="1", **more):
    return {"event_no": f"E{number}", "aggregate_type": "ORDER", "aggregate_id": str(aggregate),
            "event_type": "ORDER_PAID", "event_source": "shop", "topic": "order.paid",
            "event_payload": {"number": number, "sum": "1.50 €"}, **more}
