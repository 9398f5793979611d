#!/usr/bin/env python3
"""rollout.py BINARY: rolls the packaged Deployment out under a real Kubernetes control plane.

A rollout must either keep the cluster's state, or stop and leave the old pods running. This takes about eight
minutes, and needs etcd, kube-apiserver, kube-controller-manager and kubectl on PATH.
"""

import signal
import sys
from pathlib import Path

from control_plane import WORK, ControlPlane, Node
from network import PACKAGING, enter, run

OLD_KEY = "AAAAAAAAAAAAAAAAAAAAAA=="
NEW_KEY = "BBBBBBBBBBBBBBBBBBBBBA=="

# Seconds for a rollout that must succeed.
ROLLOUT_TIMEOUT = 300

# Seconds for which one that must stop is watched: time for a join to fail, and twice `minReadySeconds`.
STALL_TIME = 40


class Deployment:
    def __init__(self, node):
        self.node = node
        self.set_key(OLD_KEY)
        run("kubectl", "apply", "-f", PACKAGING / "container/kubernetes.yaml")
        assert node.run_until(self.is_rolled_out, ROLLOUT_TIMEOUT), "the first pods are not ready"
        self.serf(next(iter(node.pods.values())), "state", "-cluster", "-set", "release=42")

    def serf(self, pod, *args):
        return run(*pod.exec, self.node.binary, *args)

    def set_key(self, keys):
        options = [f"--from-literal=key={keys}", "--dry-run=client", "-o", "yaml"]
        run("kubectl", "apply", "-f", "-", input=run("kubectl", "create", "secret", "generic", "serf", *options))

    def is_rolled_out(self):
        deployment = self.node.api.request("/apis/apps/v1/namespaces/default/deployments/serf")
        status = deployment["status"]
        counts = {status.get("updatedReplicas"), status.get("availableReplicas"), len(self.node.pods)}
        is_current = status.get("observedGeneration") == deployment["metadata"]["generation"]
        return is_current and counts == {deployment["spec"]["replicas"]}

    def change(self, *command):
        """Runs a command of kubectl, after which all pods must become ready and have the state."""
        run("kubectl", *command, "deploy/serf")
        assert self.node.run_until(self.is_rolled_out, ROLLOUT_TIMEOUT), f"{command} does not finish"
        for pod in self.node.pods.values():
            assert self.serf(pod, "state", "-get", "release").strip() == "42"

    def expect_stall(self, cause, unreachable=()):
        """Starts a rollout whose pods cannot reach some addresses, requires that it stops, and undoes it."""

        def cut_off(pod):
            for address in unreachable:
                run(*pod.exec, "iptables", "-w", "-A", "INPUT", "-s", address, "-j", "DROP")

        old = set(self.node.pods.values())
        self.node.prepare = cut_off
        run("kubectl", "rollout", "restart", "deploy/serf")
        is_harmed = self.node.run_until(lambda: any(pod.is_stopping or not pod.is_ready for pod in old), STALL_TIME)
        assert not is_harmed, f"{cause}: an old pod was stopped or is not ready"
        (new,) = set(self.node.pods.values()) - old
        assert not new.is_ready, f"{cause}: the new pod is ready"
        print(f"{cause} stops a rollout: {new.get('/readyz')[1].strip()}", flush=True)
        self.node.prepare = lambda pod: None
        self.change("rollout", "undo")


def check(node):
    deployment = Deployment(node)
    for keys in (f"{OLD_KEY} {NEW_KEY}", f"{NEW_KEY} {OLD_KEY}", NEW_KEY):
        deployment.set_key(keys)
        deployment.change("rollout", "restart")
    print("Three rollouts change the key, and keep the state", flush=True)

    # At this size, the default strategy would start several pods at once.
    deployment.change("scale", "--replicas=6")
    node.dns.send_signal(signal.SIGSTOP)
    deployment.expect_stall("A DNS outage")
    node.dns.send_signal(signal.SIGCONT)
    deployment.expect_stall("A firewall", [pod.ip for pod in node.pods.values()])
    for cause, key in (("A wrong key", OLD_KEY), ("An empty key", "")):
        deployment.set_key(key)
        deployment.expect_stall(cause)

    deployment.set_key(NEW_KEY)
    deployment.change("scale", "--replicas=1")
    deployment.change("rollout", "restart")
    print("A single pod hands the state to its successor")


def main():
    enter()
    try:
        check(Node(ControlPlane(), Path(sys.argv[1]).resolve()))
    except AssertionError:
        for log in sorted(WORK.glob("*.log")):
            print(f"--- {log.name}", *log.read_text().splitlines()[-10:], sep="\n")
        raise


if __name__ == "__main__":
    main()
