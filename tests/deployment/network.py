"""Hosts on one bridge, in namespaces that end with the test. Needs root."""

import itertools
import os
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

PACKAGING = Path(__file__).resolve().parents[2] / "packaging"

# The test's own address on the bridge.
GATEWAY = "10.0.0.254"

# Seconds for anything that is expected to happen.
TIMEOUT = 120

numbers = itertools.count(1)
http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def run(*command, **options):
    """Runs a command that must succeed, and returns its output."""
    words = [str(word) for word in command]
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def enter():
    """Restarts the script as process 1 of new namespaces, and creates the bridge."""
    if os.getpid() != 1:
        unshare = ["unshare", "--net", "--mount-proc", "--pid", "--fork", "--kill-child"]
        os.execvp("unshare", [*unshare, sys.executable, "-B", *sys.argv])
    run("mount", "-t", "tmpfs", "run", "/run")
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "switch", "up", "type", "bridge")
    run("ip", "address", "add", f"{GATEWAY}/24", "dev", "switch")


def wait_for(what, condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, f"timed out: {what}"
        time.sleep(0.3)


def fetch(url, body=None, **headers):
    """Returns the status and the body of a response. The status is 0 if there is none."""
    try:
        with http.open(urllib.request.Request(url, body, headers), timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


class Host:
    def __init__(self):
        number = next(numbers)
        self.netns, self.ip = f"host{number}", f"10.0.0.{number}"
        self.exec = ["ip", "netns", "exec", self.netns]
        run("ip", "netns", "add", self.netns)
        run("ip", "link", "add", self.netns, "up", "master", "switch", "type", "veth", "peer", "eth0", "netns", self.netns)
        run("ip", "-n", self.netns, "address", "add", f"{self.ip}/24", "dev", "eth0")
        for device in ("eth0", "lo"):
            run("ip", "-n", self.netns, "link", "set", device, "up")

    def unplug(self):
        run("ip", "link", "del", self.netns)

    def get(self, path, body=None, **headers):
        return fetch(f"http://{self.ip}:7374{path}", body, **headers)
