"""A real Kubernetes control plane, and a stand-in for its only node.

etcd, the API server and the controllers decide which pods exist and what a service lists. In place of a kubelet,
`Node` runs each pod's agent in a network namespace, and reports its readiness probe. dnsmasq serves the endpoints.
"""

import base64
import json
import os
import secrets
import signal
import ssl
import subprocess
import time
import urllib.request
from datetime import UTC, datetime
from pathlib import Path

from image import DOMAIN, pod_environment
from network import GATEWAY, Host, run, wait_for

WORK = Path("/run/kubernetes")
SERVER = "https://127.0.0.1:6443"
CORE = "/api/v1/namespaces/default"
CONTROLLERS = "deployment,replicaset,endpointslice,serviceaccount,disruption"


def spawn(name, *command, **options):
    with (WORK / f"{name}.log").open("w") as log:
        return subprocess.Popen(command, stdout=log, stderr=log, cwd=WORK, **options)


class ControlPlane:
    def __init__(self):
        WORK.mkdir()
        self.token = secrets.token_hex()
        (WORK / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        run("openssl", "ecparam", "-genkey", "-noout", "-name", "prime256v1", "-out", WORK / "accounts.key")
        spawn("etcd", "etcd")
        spawn(
            "api",
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--advertise-address={GATEWAY}",
            "--bind-address=127.0.0.1",
            "--cert-dir=.",
            "--token-auth-file=tokens",
            "--service-cluster-ip-range=10.96.0.0/24",
            f"--service-account-issuer={SERVER}",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key",
        )
        wait_for("the API server's certificate", (WORK / "apiserver.key").exists)
        certificate = WORK / "apiserver.crt"
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=certificate))
        self.http = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
        config = {
            "clusters": [{"name": "test", "cluster": {"server": SERVER, "certificate-authority": str(certificate)}}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "current-context": "test",
        }
        (WORK / "config").write_text(json.dumps(config))
        os.environ.update(KUBECONFIG=str(WORK / "config"), KUBECACHEDIR=str(WORK / "cache"))
        wait_for("the API server", lambda: self.has(CORE))
        options = ["--kubeconfig=config", "--leader-elect=false", "--secure-port=0", f"--controllers={CONTROLLERS}"]
        spawn("controllers", "kube-controller-manager", *options)
        wait_for("the controllers", lambda: self.has(f"{CORE}/serviceaccounts/default"))

    def request(self, path, method="GET", body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        data = json.dumps(body).encode() if body else None
        with self.http.open(urllib.request.Request(SERVER + path, data, headers, method=method), timeout=60) as reply:
            return json.load(reply)

    def has(self, path):
        try:
            return bool(self.request(path))
        except OSError:
            return False


class Pod(Host):
    def __init__(self, name, spec):
        super().__init__()
        self.name, self.spec = name, spec
        self.is_ready = None
        self.is_stopping = False

    def start(self, binary, key):
        environment = pod_environment(self.spec, self.name.removeprefix("serf-"), self.ip)
        key_file = WORK / f"{self.name}.key"
        key_file.write_bytes(key)
        # What the image and the volume provide.
        environment |= {"SERF_SET_LEAVE_ON_TERMINATE": "true", "SERF_SET_ENCRYPT_KEY_FILE": str(key_file)}
        self.process = spawn(self.name, *self.exec, binary, *self.spec["args"], env=os.environ | environment)


class Node:
    def __init__(self, api, binary):
        self.api, self.binary = api, binary
        self.pods = {}
        # Called with each new pod before its agent starts.
        self.prepare = lambda pod: None
        api.request("/api/v1/nodes", "POST", {"metadata": {"name": "node"}})
        (WORK / "resolv.conf").write_text(f"nameserver {GATEWAY}\nsearch {DOMAIN}\noptions ndots:5\n")
        run("mount", "--bind", WORK / "resolv.conf", "/etc/resolv.conf")
        self.records = WORK / "hosts"
        self.records.touch()
        options = ["--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"]
        self.dns = spawn("dns", "dnsmasq", *options, "--user=root", f"--addn-hosts={self.records}")

    def run_until(self, condition, seconds):
        """Runs the pods, and returns whether the condition was met in time."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            time.sleep(1)
            for description in self.api.request(f"{CORE}/pods")["items"]:
                self.synchronise(description)
            self.publish_endpoints()
            if condition():
                return True
        return False

    def synchronise(self, description):
        name = description["metadata"]["name"]
        path = f"{CORE}/pods/{name}"
        if name not in self.pods:
            self.api.request(f"{path}/binding", "POST", {"metadata": {"name": name}, "target": {"name": "node"}})
            self.pods[name] = Pod(name, description["spec"]["containers"][0])
            self.prepare(self.pods[name])
            key = self.api.request(f"{CORE}/secrets/serf")["data"]["key"]
            self.pods[name].start(self.binary, base64.b64decode(key))
        pod = self.pods[name]
        if "deletionTimestamp" not in description["metadata"]:
            self.probe(pod, path)
        elif not pod.is_stopping:
            pod.is_stopping = True
            pod.process.terminate()
        elif pod.process.poll() is not None:
            self.api.request(f"{path}?gracePeriodSeconds=0", "DELETE")
            self.pods.pop(name).unplug()

    def probe(self, pod, path):
        is_ready = pod.get(pod.spec["readinessProbe"]["httpGet"]["path"])[0] == 200
        if is_ready != pod.is_ready:
            pod.is_ready = is_ready
            now = datetime.now(UTC).isoformat(timespec="seconds")
            condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
            status = {"phase": "Running", "podIP": pod.ip, "podIPs": [{"ip": pod.ip}], "conditions": [condition]}
            self.api.request(f"{path}/status", "PATCH", {"status": status})

    def publish_endpoints(self):
        records = ""
        for group in self.api.request("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices")["items"]:
            service = group["metadata"]["labels"]["kubernetes.io/service-name"]
            for endpoint in group["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    records += f"{endpoint['addresses'][0]} {service}.{DOMAIN}\n"
        if records != self.records.read_text():
            self.records.write_text(records)
            self.dns.send_signal(signal.SIGHUP)
