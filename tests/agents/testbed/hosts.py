"""Hosts as network namespaces, which end with the script that creates them."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

# Set in the process that `isolate` starts. Being process 1 is no proof, because a container's first process is too.
ISOLATED = "SERF_TESTBED_ISOLATED"


class Failure(AssertionError):
    """Something that was expected did not happen."""


def run(*command: object, **options: Any) -> str:
    """Runs a command that must succeed, and returns its output. The options are those of `subprocess.run`."""
    words = [str(word) for word in command]
    return str(subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True, **options).stdout)


def wait_until_none(problems: Callable[[], list[str]], seconds: float = 60, pause: float = 0.4) -> None:
    """Waits until `problems` returns none, and fails with the last ones."""
    deadline = time.monotonic() + seconds
    while found := problems():
        if time.monotonic() > deadline:
            raise Failure("\n".join(found))
        time.sleep(pause)


def wait(what: str, condition: Callable[[], object], seconds: float = 180, pause: float = 0.05) -> None:
    wait_until_none(lambda: [] if condition() else [f"timed out: {what}"], seconds, pause)


def isolate(needs_real_root: bool = False) -> None:
    """Restarts the script in new network, mount and process namespaces, so that it leaves nothing behind."""
    if not os.environ.pop(ISOLATED, None):
        os.environ[ISOLATED] = "1"
        user = [] if needs_real_root else ["--map-root-user"]
        unshare = ["unshare", *user, "--net", "--mount-proc", "--pid", "--fork", "--kill-child"]
        os.execvp("unshare", [*unshare, sys.executable, "-B", *sys.argv])
    # The first process of a namespace ignores a signal that has no handler.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    run("mount", "-t", "tmpfs", "run", "/run")
    ip("link set lo up")


def ip(*commands: str, host: str | None = None) -> None:
    """Runs commands of `ip` on a host, or else in the script's own namespace."""
    run("ip", *(["-n", host] if host else []), "-batch", "-", input="\n".join(commands) + "\n")


def add_bridge(name: str, address: str | None = None) -> None:
    """Creates a bridge. With an address, the script can reach the hosts on it."""
    ip(f"link add {name} up type bridge")
    if address:
        ip(f"address add {address} dev {name}")


def add_host(name: str, address: str, bridge: str | None = None) -> None:
    """Creates a host whose `eth0` has this address and prefix length. The link's other end has the host's name."""
    ip(f"netns add {name}")
    master = f"master {bridge}" if bridge else ""
    ip(f"link add {name} up {master} type veth peer name eth0 netns {name}")
    ip(f"address add {address} dev eth0", "link set eth0 up", "link set lo up", host=name)


def inside(host: str) -> list[str]:
    """Returns the prefix that runs a command on a host."""
    return ["ip", "netns", "exec", host]
