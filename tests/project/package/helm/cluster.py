"""A real Kubernetes API server with its etcd, and a helm that knows no other. It has no nodes and no controllers."""

import http.client
import json
import secrets
import ssl
import subprocess

from tests.support.testkit import PATIENCE, eventually, run
from tests.support.testkit.certificates import new_certificate
from tests.support.testkit.prometheus import get

NAMESPACE = "shop"
OPERATOR = "monitoring.coreos.com"
GROUPS = {"deployments": "apis/apps/v1", "podmonitors": f"apis/{OPERATOR}/v1", "prometheusrules": f"apis/{OPERATOR}/v1"}


class Refused(Exception):
    pass


class Cluster:
    """The ports are fixed and the servers are never stopped, so the caller must have Linux namespaces of its own."""

    def __init__(self, programs, folder):
        self.programs, self.folder, self.token = programs, folder, secrets.token_hex()
        self.authority, self.servers = folder / "apiserver.crt", []
        (folder / "tokens").write_text(f"{self.token},admin,1,system:masters\n")
        (folder / "kubeconfig").touch(0o600)
        (folder / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443",
                                                      "certificate-authority": str(self.authority)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}]}))
        self._start()
        self.ask("POST", "/api/v1/namespaces",
                 {"metadata": {"name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self._define("PodMonitor")
        self._define("PrometheusRule")

    def _start(self):
        certificate, key = new_certificate(self.folder, "accounts")
        etcd = "http://127.0.0.1:2379"
        self._launch("etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}",
                     "--listen-peer-urls=http://127.0.0.1:2380", is_ready=lambda: get(2379, "/health")[0] == 200)
        self._launch("kube-apiserver", f"--etcd-servers={etcd}", "--bind-address=127.0.0.1", "--cert-dir=.",
                     "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--token-auth-file=tokens",
                     "--service-cluster-ip-range=192.0.2.0/24", "--service-account-issuer=https://127.0.0.1:6443",
                     f"--service-account-key-file={certificate}", f"--service-account-signing-key-file={key}",
                     is_ready=lambda: self.ask("GET", "/readyz"))

    def _launch(self, name, *flags, is_ready):
        log = self.folder / f"{name}.log"
        with log.open("w") as out:
            self.servers.append(subprocess.Popen([self.programs / name, *flags], cwd=self.folder, env={}, stderr=out))
        eventually(is_ready, lambda: f"{name}:\n{log.read_text()[-3000:]}", despite=(OSError, Refused))

    def _define(self, kind):
        """Stands in for a definition of the Prometheus Operator, and accepts any content."""
        plural = kind.lower() + "s"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        self.ask("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
            "metadata": {"name": f"{plural}.{OPERATOR}"},
            "spec": {"group": OPERATOR, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}})
        for page in (f"/apis/{OPERATOR}/v1", f"/openapi/v3/apis/{OPERATOR}/v1"):  # Helm reads both.
            eventually(lambda page=page: kind in self.ask("GET", page), page, despite=(Refused,))

    def ask(self, method, path, body=None):
        tls = ssl.create_default_context(cafile=self.authority)
        connection = http.client.HTTPSConnection("127.0.0.1", 6443, context=tls, timeout=PATIENCE)
        try:
            connection.request(method, path, body and json.dumps(body),
                               {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        if response.status >= 300:
            raise Refused(text)
        return text

    def send(self, method, path, body=None):
        """`path` is within the namespace, such as secrets/logins."""
        group = GROUPS.get(path.partition("/")[0], "api/v1")
        return json.loads(self.ask(method, f"/{group}/namespaces/{NAMESPACE}/{path}", body))

    def get(self, path):
        return self.send("GET", path)

    def helm(self, *words, **how):
        environment = {"HOME": self.folder, "KUBECONFIG": self.folder / "kubeconfig"}
        return run(self.programs / "helm", *words, env=environment, **how)
