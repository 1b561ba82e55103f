"""chart_test.py WAYBILL FOLDER [TEST...]: the Helm chart, on a real API server and with a real relay. No pod runs.

FOLDER is the one that `fetch` has filled. Takes root or sudo, and runs in namespaces of its own, with loopback only.
"""

import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from tests import ROOT
from tests.project.package.helm.cluster import Cluster, Refused
from tests.project.package.helm.pod import Pod, make_image
from tests.support.testkit import LOG_OPTIONS, TOOLS, Events, Receiver, Server, changed, run, sql
from tests.support.testkit.prometheus import MONITORING, promtool, series_of

MANUAL = (ROOT / "docs/operating/kubernetes.md").read_text()
# These are only rendered. No relay gets them.
SERVER = 'store = "postgres://db/shop"\n'
LOG = '[[source]]\nurl = "postgres://db/shop?table=debezium"\n'
BROKER = '[[source]]\nurl = "kafka://broker/orders"\n'
SQLITE, MEMORY = 'store = "sqlite:events.db"\n', 'store = "memory:"\n'


def helm(*words, status=0, **values):
    values = {"image": {"repository": "registry.example.com/waybill"}} | values
    return cluster.helm(*words, chart, "--values=-", stdin=json.dumps(values), status=status)


def deploy(release, *flags, **values):
    helm("upgrade", "--install", *flags, release, **values)
    return cluster.get(f"deployments/{release}-waybill")["spec"]


def example(first_key):
    return re.search(rf"```yaml\n({first_key}:[^`]*)```", MANUAL)[1]


def values_flag(text):
    (place / "values.yaml").write_text(text)
    return f"--values={place}/values.yaml"


class Values(unittest.TestCase):
    def test_values_that_are_invalid_or_could_lose_events_are_refused_with_the_reason(self):
        outside = ["/tmp/e.db", "///tmp/e.db", "../e.db", "/var/lib/waybill2/e.db", ":memory:", "${DATA}/e.db"]
        for message, config, values in [
            *(("SQLite store outside", f'store = "sqlite:{path}"\n{LOG}', {}) for path in outside),
            ("SQLite store outside", SERVER + '[relay]\nstore = "sqlite:/tmp/e.db"', {}),
            ("position_file outside", MEMORY + '[relay]\nfrom = "mysql://db/shop?position_file=/tmp/p"', {}),
            ("memory: loses", MEMORY, {}),
            ("memory: loses", MEMORY + LOG + BROKER, {}),
            ("memory: loses", '[[store]]\nurl = "memory:"\n[[store.source]]\nurl = "nats://broker/x"', {}),
            ("no event would reach", SQLITE, {}),
            ("no event would reach", SQLITE + LOG + "[relay]\nsources = false", {}),
            ("can't share a SQLite store", SQLITE + LOG, {"replicas": 2}),
            ("both sockets of one relay", SERVER + 'to = ["a.*=zmq+pub://0.0.0.0:5556"]', {"replicas": 2}),
            ("MQTT client id", SERVER + '[[source]]\nurl = "mqtt://broker/x"', {"replicas": 2}),
            ("MQTT client id", SERVER + 'to = "mqtt://broker/x?qos=1&client_id=a"', {"replicas": 2}),
            ("can't tell whether", 'store = "${STORE}"', {}),
            ("env has WAYBILL_STORE", SERVER, {"env": [{"name": "WAYBILL_STORE", "value": "memory:"}]}),
            *(("both config and storeSecret", config, {"storeSecret": {"name": "db"}})
              for config in (SERVER, "[relay]\n" + SERVER, '[[store]]\nurl = "mysql://db/a"')),
            ("position_file outside", '[relay]\nfrom = "mysql://db/shop?position_file=/tmp/p"',
             {"storeSecret": {"name": "db"}}),
            *(("off its volume", f'store = "sqlite:a/e.db"\n{LOG}',
               {"extraVolumeMounts": [{"name": "tmp", "mountPath": f"/var/lib/waybill/{path}"}]})
              for path in ("", "a", "a/e.db")),
            ("grace period", SERVER + 'shutdown-deadline = "${TIME}"', {}),
            ("'enabled' not allowed", SQLITE + LOG, {"persistence": {"enabled": False}}),
            ("names no store", "", {}),
            ("not valid TOML", "store: x", {}),
            ("set image.repository", SERVER, {"image": {}}),
        ]:
            with self.subTest(config=config, **values):
                self.assertIn(message, helm("template", config=config, status=1, **values).stderr)

    def test_the_persistent_volume_and_the_update_strategy_depend_on_the_stores_and_destinations(self):
        for config, has_volume, strategy in [
            (SERVER + BROKER, False, "RollingUpdate"),
            ('store = "sqlite:///var/lib/waybill/e.db?max_bytes=1GiB"\n' + BROKER, True, "Recreate"),
            (MEMORY + LOG, False, "RollingUpdate"),
            (MEMORY + '[relay]\nfrom = ["mysql://db/shop?position_file=p&table=outbox"]', True, "Recreate"),
            (SERVER + 'to = "zmq+pub://0.0.0.0:5556"', False, "Recreate"),
            ('[[store]]\nurl = "mysql://db/a"\n[[store]]\nurl = "sqlite:b.db"\n'
             '[[store.source]]\nurl = "nats://broker/x"', True, "Recreate"),
        ]:
            with self.subTest(config):
                spec = deploy("modes", config=config)
                self.assertEqual(("claimName" in str(spec), spec["strategy"]["type"]), (has_volume, strategy))

    def test_an_existing_volume_claim_and_service_account_are_used_instead_of_new_ones(self):
        pod = deploy("own", config=SQLITE, persistence={"existingClaim": "mine"}, nodeSelector={"disk": "ssd"},
                     serviceAccount={"create": False, "name": "mine"})["template"]["spec"]
        self.assertEqual(pod["volumes"][-1]["persistentVolumeClaim"], {"claimName": "mine"})
        self.assertEqual((pod["serviceAccountName"], pod["nodeSelector"]), ("mine", {"disk": "ssd"}))
        self.assertEqual(re.findall("(?m)^kind: (.*)", cluster.helm("get", "manifest", "own").stdout),
                         ["ConfigMap", "Deployment"])

    def test_extra_containers_and_volumes_join_the_charts_own(self):
        agent = {"name": "agent", "image": "registry.example.com/agent",
                 "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}}
        for migrate, first in ((False, ["proxy"]), (True, ["proxy", "migrate"])):
            template = deploy("extra", values_flag(example("extraInitContainers")), config=SQLITE + LOG,
                              migrate=migrate, extraContainers=[agent])["template"]
            pod = cluster.send("POST", "pods?dryRun=All", template | {"metadata": {"name": "extra"}})["spec"]
            names = [[one["name"] for one in pod[key]] for key in ("initContainers", "containers", "volumes")]
            self.assertEqual(names, [first, ["relay", "agent"], ["config", "tmp", "data", "sockets"]])
            for container in [*pod["initContainers"], pod["containers"][0]]:
                self.assertIn({"name": "sockets", "mountPath": "/sockets"}, container["volumeMounts"])

    def test_the_grace_period_outlasts_the_shutdown_deadline(self):
        default = re.search(r"told to stop; default: (\d+)s", run(program, "relay", "--help").stdout)[1]
        longer = 'shutdown-deadline = "1s"\n[relay]\nshutdown-deadline = "2m"'
        for setting, seconds in (("", int(default)), (longer, 120)):
            rendered = helm("template", config=SERVER + setting).stdout
            self.assertIn(f"terminationGracePeriodSeconds: {seconds + 20}\n", rendered)

    def test_only_a_changed_configuration_or_service_account_restarts_the_pods_and_scaling_does_not(self):
        role = {"eks.amazonaws.com/role-arn": "arn:aws:iam::111122223333:role/orders"}
        first = deploy("roll", config=SERVER)["template"]
        self.assertEqual(deploy("roll", config=SERVER, replicas=3)["template"], first)
        self.assertNotEqual(deploy("roll", config=SERVER + "batch = 5")["template"], first)
        self.assertNotEqual(deploy("roll", config=SERVER, serviceAccount={"annotations": role})["template"], first)
        account = cluster.get(f"serviceaccounts/{first['spec']['serviceAccountName']}")
        self.assertLessEqual(role.items(), account["metadata"]["annotations"].items())

    def test_the_namespace_enforces_the_restricted_profile(self):
        template = deploy("root", config=SERVER, podSecurityContext={"runAsUser": 0})["template"]
        with self.assertRaisesRegex(Refused, "violates PodSecurity"):
            cluster.send("POST", "pods?dryRun=All", template | {"metadata": {"name": "root"}})

    def test_helm_lint_passes_in_the_tree_and_packed(self):
        linted = helm("lint", "--strict", TOOLS / "packaging/helm/waybill", config=SQLITE + LOG, migrate=True,
                      monitoring={"enabled": True})
        self.assertIn("2 chart(s) linted, 0 chart(s) failed", linted.stdout)


class Relay(unittest.TestCase):
    def setUp(self):
        self.receiver = self.enterContext(Receiver())

    def start(self, deployment):
        pod = Pod(cluster, image, deployment["template"])
        self.addCleanup(pod.stop)
        for probe in ("startup", "liveness", "readiness"):
            pod.await_probe(probe, 200)
        return pod

    def await_event(self, pod, text):
        pod.wait_until(text, lambda: any(text in one.headers.values() for one in self.receiver.requests))

    def new_log(self, name):
        """Returns the section that follows a new database's log, and a function that writes an event there."""
        postgres.sql(f"CREATE DATABASE {name}")
        url = changed(postgres.url, database=name)
        sql(url, "CREATE TABLE outboxevent "
                 "(id uuid PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload jsonb)")
        insert = "INSERT INTO outboxevent VALUES (gen_random_uuid(), 'order', '1', %s, '{}')"
        return f'[[source]]\nurl = "{url}?table=debezium"\n', lambda kind: sql(url, insert, kind)

    def test_the_documented_example_keeps_delivering_after_the_database_password_is_rotated(self):
        postgres.sql("CREATE ROLE with_password", "CREATE ROLE waybill LOGIN PASSWORD 'old' IN ROLE with_password",
                     "CREATE DATABASE shop OWNER waybill")
        shop, secret = changed(postgres.url, database="shop"), {"metadata": {"name": "orders-logins"}}
        cluster.send("POST", "secrets", secret | {"stringData": {"db.password": "old"}})
        values = example("image").replace("db.example.com", postgres.host)
        pod = self.start(deploy("orders", values_flag(values.replace("https://shop.example.com", self.receiver.url))))
        self.assertIn(pod.container["image"].partition(":")[2], pod.exec("--version"))
        sql(shop, Events().insert([1]))
        self.await_event(pod, "E1")
        self.assertNotIn("every user may read", pod.logged())

        postgres.sql("ALTER ROLE waybill PASSWORD 'new'",
                     "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'waybill'")
        sql(shop, Events().insert([2]))
        pod.await_probe("readiness", 503)
        pod.await_probe("liveness", 200)
        cluster.send("PUT", "secrets/orders-logins", secret | {"stringData": {"db.password": "new"}})
        pod.update_files()
        pod.await_probe("readiness", 200)
        self.await_event(pod, "E2")
        self.assertEqual(pod.stop(), 0)

    def test_the_store_and_the_destination_come_from_secrets(self):
        postgres.sql("CREATE DATABASE hidden")
        store = changed(postgres.url, database="hidden")
        for name, data in (("shop-database", {"uri": store}), ("shop-hooks", {"HOOK_URL": self.receiver.url})):
            cluster.send("POST", "secrets", {"metadata": {"name": name}, "stringData": data})
        pod = self.start(deploy("hidden", values_flag(example("storeSecret")), migrate=True, replicas=2))
        sql(store, Events().insert([1]))
        self.await_event(pod, "E1")
        self.assertIn("E1", pod.exec("show", "E1"))

    def test_an_undelivered_event_outlives_the_pod_and_the_release(self):
        source, write = self.new_log("kept")
        config = f'{SQLITE}to = "{self.receiver.url}"\n'
        # No route takes the event yet, so it waits in the store.
        pod = self.start(deploy("kept", config=config.replace('to = "', 'to = "other.*=') + source, migrate=True))
        write("OrderPaid")
        pod.wait_until("the event in the store", lambda: "OrderPaid" in pod.exec("list"))
        pod.process.kill()
        pod.stop()
        cluster.helm("uninstall", "kept")
        sql(changed(postgres.url, database="kept"), "DELETE FROM outboxevent")
        self.assertEqual(self.receiver.requests, [])
        self.await_event(self.start(deploy("kept", config=config + source)), "OrderPaid")

    def test_a_second_pod_with_a_memory_store_becomes_ready_beside_the_old_pod_and_takes_over(self):
        source, write = self.new_log("through")
        config = f'{MEMORY}to = "{self.receiver.url}"\n{source}'
        old = self.start(deploy("through", config=config))
        write("OrderPaid")
        self.await_event(old, "OrderPaid")
        new = self.start(deploy("through", config=config, listen="0.0.0.0:8081"))
        self.assertEqual(old.stop(), 0)
        write("OrderShipped")
        self.await_event(new, "OrderShipped")

    def test_the_alerts_watch_the_metrics_of_their_own_release(self):
        deployment = deploy("watched", config=f'store = "{postgres.url}"\nto = "{self.receiver.url}"', migrate=True,
                            monitoring={"enabled": True, "disabledAlerts": ["WaybillLogGrows"]})
        monitor, rules = (cluster.get(f"{kind}/watched-waybill")["spec"] for kind in ("podmonitors", "prometheusrules"))
        self.assertEqual(monitor["selector"], deployment["selector"])
        alerts = set(re.findall(r"alert: (\w+)", (MONITORING / "alerts.yml").read_text()))
        self.assertEqual({rule["alert"] for group in rules["groups"] for rule in group["rules"]},
                         alerts - {"WaybillLogGrows"})
        [endpoint] = monitor["podMetricsEndpoints"]
        job, (_, page) = endpoint["relabelings"][0]["replacement"], self.start(deployment).get(endpoint)
        unready = page.replace("waybill_relay_ready 1", "waybill_relay_ready 0")
        cases = [{"input_series": list(series_of(text, "x10", reporter)), "interval": "1m", "promql_expr_test": [{
            "expr": f'count by (alertname) (ALERTS{{alertstate="firing",job="{job}"}})', "eval_time": "8m",
            "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in firing]}]}
            for text, reporter, firing in [(page, job, []), (unready, job, ["WaybillRelayNotReady"]),
                                           (unready, "another", ["WaybillRelayMissing"])]]
        (place / "rules.json").write_text(json.dumps(rules))
        (place / "cases.json").write_text(json.dumps({"rule_files": ["rules.json"], "tests": cases}))
        promtool("test", "rules", place / "cases.json")


if __name__ == "__main__":
    if os.getpid() != 1:
        as_root = [] if os.getuid() == 0 else ["sudo", "-n", "--preserve-env", "env", f"PATH={os.environ['PATH']}"]
        with tempfile.TemporaryDirectory(prefix="waybill-helm.", dir="/tmp") as name:  # A socket's path is short.
            sys.exit(subprocess.call([*as_root, "unshare", "--mount-proc", "--net", "--pid", "--kill-child",
                                      "env", f"PYTHONPATH={ROOT}",  # sudo drops it
                                      sys.executable, "-B", __file__, name, *sys.argv[1:]]))
    os.umask(0o022)
    place, program, fetched = (Path(word).resolve() for word in sys.argv[1:4])
    run("mount", "-t", "tmpfs", "-o", "mode=755", "none", place)
    run("ip", "link", "set", "lo", "up", env={"PATH": "/usr/bin:/usr/sbin:/sbin"})
    run(TOOLS / "packaging/helm/pack", place)
    [chart] = place.glob("waybill-chart-*.tgz")
    image, cluster = make_image(place / "image", program), Cluster(fetched / "bin", place)
    with contextlib.ExitStack() as stack:
        postgres = Server.of(stack, "postgres", *LOG_OPTIONS["postgres"], folder=place / "postgres").start()
        stack.callback(postgres.stop)  # After a kill, its shared memory would stay.
        unittest.main(argv=[sys.argv[0], "-v", *sys.argv[4:]])
