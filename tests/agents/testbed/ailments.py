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

from . import hosts

# From linux/if_tun.h: the request that names a device, and the flags for bare Ethernet frames.
TUNSETIFF = 0x400454CA
TAP_WITHOUT_HEADER = 0x1002

MAX_FRAME = 2048


def open_tap(name: str) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", name.encode(), TAP_WITHOUT_HEADER))
    return device


class DistantHost:
    """A host whose frames pass through this process, which delays each by `seconds`. Not every kernel has netem."""

    def __init__(self, name: str, address: str, bridge: str) -> None:
        self.seconds = 0.0
        outer, inner = open_tap(name), open_tap("inner")
        hosts.ip(f"netns add {name}", f"link set {name} up master {bridge}", f"link set inner netns {name} name eth0")
        hosts.ip(f"address add {address} dev eth0", "link set eth0 up", "link set lo up", host=name)
        for source, target in (outer, inner), (inner, outer):
            frames: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()
            threading.Thread(target=self._read, args=(source, frames), daemon=True).start()
            threading.Thread(target=self._write, args=(target, frames), daemon=True).start()

    def _read(self, source: int, frames: queue.SimpleQueue[tuple[float, bytes]]) -> None:
        while frame := os.read(source, MAX_FRAME):
            frames.put((time.monotonic() + self.seconds, frame))

    @staticmethod
    def _write(target: int, frames: queue.SimpleQueue[tuple[float, bytes]]) -> None:
        while True:
            due, frame = frames.get()
            time.sleep(max(0, due - time.monotonic()))
            os.write(target, frame)


def starve(process: subprocess.Popen[bytes]) -> None:
    """Lets a process run for only 3 ms about once a second, until it or the script ends."""

    def stutter() -> None:
        while process.poll() is None:
            process.send_signal(signal.SIGSTOP)
            time.sleep(random.uniform(0.85, 1.55))
            process.send_signal(signal.SIGCONT)
            time.sleep(0.003)

    threading.Thread(target=stutter, daemon=True).start()
