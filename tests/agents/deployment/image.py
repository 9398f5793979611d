#!/usr/bin/env python3
"""image.py BINARY: builds the image, and runs it with the settings of the Compose file and the Kubernetes manifests.

There is no container engine here. Each container is process 1 of its own namespaces, with the image as its
read-only root and an arbitrary user. dnsmasq stands in for the cluster's DNS.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import yaml
from network import GATEWAY, PACKAGING, Host, enter, run, wait_for

DOMAIN = "default.svc.cluster.local"
KEY = "AAAAAAAAAAAAAAAAAAAAAA=="
WORK = Path("/run/image")

# None of these can use a shell.
WORKLOAD = {
    "SERF_SET_SERVICES": '{"name": "web", "port": 80, "check": {"args": ["serf", "version"], "timeout": "30s"}}',
    "SERF_SET_EVENT_HANDLERS": "user:deploy=serf tags -set deployed=yes",
    # The manifests' minute would only make the test longer.
    "SERF_SET_FORGET_AFTER": "10s",
}


class Image:
    def __init__(self, binary):
        storage = WORK / "storage.conf"
        storage.write_text(f'[storage]\ndriver = "vfs"\ngraphroot = "{WORK}/graph"\nrunroot = "{WORK}/state"\n')
        os.environ["CONTAINERS_STORAGE_CONF"] = str(storage)
        os.environ.pop("STORAGE_DRIVER", None)
        run(PACKAGING / "image", binary)
        self.config = json.loads(run("buildah", "inspect", "--type=image", "serf"))["OCIv1"]["config"]
        container = run("buildah", "from", "--pull-never", "serf").strip()
        self.root = Path(run("buildah", "mount", container).strip())
        assert not (self.root / "bin/sh").exists()
        # What an engine adds.
        (self.root / "etc/resolv.conf").write_text(f"nameserver {GATEWAY}\nsearch {DOMAIN}\noptions ndots:5\n")
        for directory in ("dev", "proc", "etc/serf-key"):
            (self.root / directory).mkdir(exist_ok=True)
        run("mount", "--bind", "-o", "ro", self.root, self.root)
        run("mount", "--bind", "/dev", self.root / "dev")


class Dns:
    def __init__(self):
        self.file = WORK / "hosts"
        self.file.touch()
        options = ["--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"]
        self.process = subprocess.Popen(["dnsmasq", *options, "--user=root", f"--addn-hosts={self.file}"])

    def publish(self, service, containers):
        self.file.write_text("".join(f"{it.ip} {service}.{DOMAIN}\n" for it in containers))
        self.process.send_signal(signal.SIGHUP)


class Container(Host):
    def start(self, image, environment, args):
        self.environment = dict(it.split("=", 1) for it in image.config["Env"]) | environment
        user = 10_000 + int(self.ip.rsplit(".", 1)[1])
        self.enter = [f"--root={image.root}", f"--setuid={user}", f"--setgid={user}", *image.config["Entrypoint"]]
        # `env` changes PATH, so it needs the full path of what it runs.
        unshare = [shutil.which("unshare"), "--pid", "--fork", "--mount-proc", *self.enter]
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        with (WORK / f"{self.netns}.log").open("w") as log:
            command = [*self.exec, "env", "-i", *variables, *unshare, *args]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def serf(self, *args):
        return run(*self.exec, "unshare", *self.enter, *args)

    def stop(self):
        pid = self.process.pid
        os.kill(int(Path(f"/proc/{pid}/task/{pid}/children").read_text()), signal.SIGTERM)

    def passes(self, probe):
        return self.get(probe["httpGet"]["path"])[0] == 200

    def list(self, path):
        status, body = self.get(path)
        return json.loads(body) if status == 200 else []


def pod_environment(spec, name, ip):
    fields = {"metadata.namespace": "default", "metadata.name": f"serf-{name}", "status.podIP": ip}
    environment = {}
    for variable in spec["env"]:
        source = variable.get("valueFrom", {})
        if "fieldRef" in source:
            value = fields[source["fieldRef"]["fieldPath"]]
        else:
            value = re.sub(r"\$\((\w+)\)", lambda it: environment[it[1]], variable["value"])
        environment[variable["name"]] = value
    # Kubernetes also describes each service of the namespace.
    return environment | {"SERF_PORT": "tcp://10.96.0.2:7374", "SERF_SERVICE_HOST": "10.96.0.2"}


def kubernetes(image, dns):
    objects = yaml.safe_load_all((PACKAGING / "container/kubernetes.yaml").read_text())
    deployment = next(it for it in objects if it["kind"] == "Deployment")
    spec = deployment["spec"]["template"]["spec"]["containers"][0]
    assert spec["image"] == f"serf:{image.config['Labels']['org.opencontainers.image.version']}"
    secret = WORK / "secret"
    secret.mkdir()
    (secret / "key").touch()
    run("mount", "--bind", secret, f"{image.root}{spec['volumeMounts'][0]['mountPath']}")
    keyless = Container()
    keyless.start(image, pod_environment(spec, keyless.netns, keyless.ip), spec["args"])
    assert keyless.process.wait(timeout=60) == 1
    assert "it is empty" in (WORK / f"{keyless.netns}.log").read_text()
    (secret / "key").write_text(KEY)

    # The settings are also valid in an IPv6 cluster.
    check = [shutil.which("unshare"), f"--root={image.root}", *image.config["Entrypoint"], *spec["args"], "-check-config"]
    run(*check, env=pod_environment(spec, "v6", "fd00::1"))

    pods = [Container() for _ in range(7)]
    for pod in pods:
        pod.start(image, pod_environment(spec, pod.netns, pod.ip) | WORKLOAD, spec["args"])

    def ready():
        return [pod for pod in pods if pod.passes(spec["readinessProbe"])]

    # The cluster must form even if the service lists only ready pods.
    wait_for("all pods are ready", lambda: ready() == pods)
    dns.publish("serf-gossip", pods)
    first = pods[0]
    wait_for("all checks pass", lambda: len(first.list("/v1/services?state=up")) == len(pods))
    assert first.get("/v1/targets", Host=f"serf.{DOMAIN}:7374")[0] == 200
    first.serf("event", "deploy")
    wait_for("all handlers have run", lambda: len(first.list("/v1/members?tag=deployed")) == len(pods))

    pods, removed = pods[:3], pods[3:]
    dns.publish("serf-gossip", pods)
    for pod in removed:
        pod.stop()
    for pod in removed:
        assert pod.process.wait() == 0
        pod.unplug()

    def forgotten():
        assert ready() == pods and all(pod.passes(spec["livenessProbe"]) for pod in pods)
        assert not first.list("/v1/members?status=failed")
        return all(len(pod.list("/v1/members")) == len(pods) for pod in pods)

    wait_for("the removed pods are forgotten", forgotten)
    print("Kubernetes: seven pods form a cluster, and three stay ready")


def compose(image, dns):
    service = yaml.safe_load((PACKAGING / "container/compose.yaml").read_text())["services"]["serf"]
    containers = [Container() for _ in range(service["deploy"]["replicas"])]
    dns.publish("serf", containers)
    for it in containers:
        # An engine gives each container a host name, which becomes its node name.
        given = {"SERF_SET_ENCRYPT_KEY": KEY, "SERF_SET_NODE_NAME": it.netns}
        it.start(image, service["environment"] | given, image.config["Cmd"])
    wait_for("one cluster", lambda: all(len(it.list("/v1/members")) == len(containers) for it in containers))
    containers[0].serf(*service["healthcheck"]["test"][2:])
    print("Compose: three containers form a cluster")


def main():
    enter()
    WORK.mkdir()
    image, dns = Image(Path(sys.argv[1]).resolve()), Dns()
    try:
        kubernetes(image, dns)
        compose(image, dns)
    except AssertionError:
        for log in sorted(WORK.glob("*.log")):
            print(f"--- {log.name}\n{log.read_text()}")
        raise


if __name__ == "__main__":
    main()
