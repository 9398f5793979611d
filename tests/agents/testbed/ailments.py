"""Lasting ailments of one host or agent."""

import fcntl
import os
import queue
import random
import signal
import struct
import subprocess
import threading
import time
from collections.abc import Callable

from . import hosts

# From linux/if_tun.h: the request that names a device, and the flags for bare IP packets or Ethernet frames.
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001
TAP_WITHOUT_HEADER = 0x1002

MAX_FRAME = 2048

# The seconds for which a starved process runs, and the least and the most for which it then stops.
STARVED_RUNS = 0.003
STARVED_STOPS = (0.85, 1.55)


def open_device(name: str, flags: int) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", name.encode(), flags))
    return device


def forward(source: int, target: int, delay: Callable[[], float]) -> None:
    """Passes all frames from one device to another, each after `delay` seconds. Not every kernel has netem."""
    frames: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

    def read() -> None:
        while frame := os.read(source, MAX_FRAME):
            frames.put((time.monotonic() + delay(), frame))

    def write() -> None:
        while True:
            due, frame = frames.get()
            time.sleep(max(0, due - time.monotonic()))
            os.write(target, frame)

    threading.Thread(target=read, daemon=True).start()
    threading.Thread(target=write, daemon=True).start()


def add_delay_line(name: str, seconds: float) -> None:
    """Creates a device that returns each packet that is routed to it, this much later."""
    device = open_device(name, TUN_WITHOUT_HEADER)
    hosts.ip(f"link set {name} up")
    forward(device, device, lambda: seconds)


class DistantHost:
    """A host whose frames pass through this process, which delays each by `seconds`."""

    def __init__(self, name: str, address: str, bridge: str) -> None:
        self.seconds = 0.0
        outer, inner = open_device(name, TAP_WITHOUT_HEADER), open_device("inner", TAP_WITHOUT_HEADER)
        hosts.ip(f"netns add {name}", f"link set {name} up master {bridge}", f"link set inner netns {name} name eth0")
        hosts.ip(f"address add {address} dev eth0", "link set eth0 up", "link set lo up", host=name)
        forward(outer, inner, lambda: self.seconds)
        forward(inner, outer, lambda: self.seconds)


def starve(process: subprocess.Popen[bytes]) -> threading.Event:
    """Lets a process run for only 3 ms about once a second, until it ends or the returned event is set."""
    is_cured = threading.Event()

    def stutter() -> None:
        while process.poll() is None and not is_cured.is_set():
            process.send_signal(signal.SIGSTOP)
            is_cured.wait(random.uniform(*STARVED_STOPS))
            process.send_signal(signal.SIGCONT)
            time.sleep(STARVED_RUNS)

    threading.Thread(target=stutter, daemon=True).start()
    return is_cured
