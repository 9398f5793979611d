"""Hosts on one bridge, in namespaces that end with the test. Needs root."""

import itertools
import sys
import urllib.error
import urllib.request
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from testbed.hosts import add_bridge, add_host, inside, isolate, run, wait

PACKAGING = Path(__file__).resolve().parents[3] / "packaging"

# The test's own address on the bridge.
GATEWAY = "10.0.0.254"

# Seconds for anything that is expected to happen.
TIMEOUT = 120

numbers = itertools.count(1)
http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def enter():
    """Restarts the script as process 1 of new namespaces, and creates the bridge."""
    isolate(needs_real_root=True)
    add_bridge("switch", f"{GATEWAY}/24")


def wait_for(what, condition):
    wait(what, condition, TIMEOUT, pause=0.3)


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
        self.exec = inside(self.netns)
        add_host(self.netns, f"{self.ip}/24", "switch")

    def unplug(self):
        run("ip", "link", "del", self.netns)

    def get(self, path, body=None, **headers):
        return fetch(f"http://{self.ip}:7374{path}", body, **headers)
