"""A cluster of agents on loopback addresses, for measurements of it."""

import os
import socket
import subprocess
import threading
import time
from collections.abc import Sequence

from .hosts import wait

TICK_MS = 1000 / os.sysconf("SC_CLK_TCK")


class Agent:
    """A running agent, and when it said what."""

    def __init__(
        self, program: str, name: str, ip: str, args: Sequence[str] = (), wrapper: Sequence[str] = ()
    ) -> None:
        self.name, self.ip, self.started = name, ip, time.monotonic()
        command = [*wrapper, program, "agent", "-node", name, "-bind", ip, "-rpc-addr", f"{ip}:7373", *args]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.lines: list[tuple[float, str]] = []
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            self.lines.append((time.monotonic(), line.decode(errors="replace")))

    def when(self, text: str, since: float) -> float | None:
        """When it first said this after that time, or None."""
        for at, line in list(self.lines):
            if at >= since and text in line:
                return at
        return None

    def processor_ms(self) -> float:
        with open(f"/proc/{self.process.pid}/stat", encoding="utf-8") as file:
            fields = file.read().rsplit(") ", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) * TICK_MS

    def resident_kib(self) -> int:
        with open(f"/proc/{self.process.pid}/status", encoding="utf-8") as file:
            return next(int(line.split()[1]) for line in file if line.startswith("VmRSS:"))

    def end(self) -> None:
        self.process.kill()
        self.process.wait()


def skip(data: bytes, at: int) -> int | None:
    """The end of the msgpack value that begins there, or None if it is not all there."""
    def length(size: int) -> int | None:
        if at + 1 + size > len(data):
            return None
        return int.from_bytes(data[at + 1:at + 1 + size], "big")

    if at >= len(data):
        return None
    head = data[at]
    end: int | None
    fixed = {0xCC: 1, 0xCD: 2, 0xCE: 4, 0xCF: 8, 0xD0: 1, 0xD1: 2, 0xD2: 4, 0xD3: 8, 0xCA: 4, 0xCB: 8}
    if head < 0x80 or head >= 0xE0 or head in (0xC0, 0xC2, 0xC3):
        end = at + 1
    elif head in fixed:
        end = at + 1 + fixed[head]
    elif 0xA0 <= head < 0xC0:
        end = at + 1 + (head & 0x1F)
    elif head in (0xC4, 0xC5, 0xC6, 0xD9, 0xDA, 0xDB):
        size = {0xC4: 1, 0xD9: 1, 0xC5: 2, 0xDA: 2}.get(head, 4)
        count = length(size)
        end = None if count is None else at + 1 + size + count
    else:
        size = {0xDC: 2, 0xDE: 2, 0xDD: 4, 0xDF: 4}.get(head, 0)
        count = length(size) if size else head & 0x0F
        if count is None:
            return None
        end = at + 1 + size
        for _ in range(count * (2 if head < 0x90 or head in (0xDE, 0xDF) else 1)):
            if end is None:
                return None
            end = skip(data, end)
    return end if end is not None and end <= len(data) else None


class Rpc:
    """A client of the RPC protocol that reads no more of it than where answers end."""

    def __init__(self, ip: str) -> None:
        self.socket = socket.create_connection((ip, 7373))
        self.data = b""
        self.socket.sendall(b"\x82\xa7Command\xa9handshake\xa3Seq\x00\x81\xa7Version\x01")
        self._take(1)

    def _take(self, values: int) -> bytes:
        at = 0
        while values:
            end = skip(self.data, at)
            if end is None:
                more = self.socket.recv(1 << 16)
                if not more:
                    raise ConnectionError("the agent closed the connection")
                self.data += more
            else:
                at, values = end, values - 1
        taken, self.data = self.data[:at], self.data[at:]
        return taken

    def members(self) -> bytes:
        self.socket.sendall(b"\x82\xa7Command\xa7members\xa3Seq\x01")
        return self._take(2)

    def event(self, name: str, payload: bytes = b"") -> None:
        """Sends a user event. Its name has at most 255 bytes."""
        self.socket.sendall(
            b"\x82\xa7Command\xa5event\xa3Seq\x02\x83\xa4Name\xd9" + bytes([len(name)]) + name.encode()
            + b"\xa7Payload\xda" + len(payload).to_bytes(2, "big") + payload + b"\xa8Coalesce\xc2"
        )
        self._take(1)


def cluster(program: str, which: int, size: int, args: Sequence[str] = ()) -> list[Agent]:
    """Starts agents that all join the first."""
    ips = [f"127.9{which}.0.{n + 1}" for n in range(size)]
    agents = [Agent(program, "n1", ips[0], args)]
    wait("the first agent", lambda: agents[0].when("Log data", 0) is not None)
    for n, ip in enumerate(ips[1:], 2):
        agents.append(Agent(program, f"n{n}", ip, ["-join", ips[0], *args]))
        time.sleep(0.02)
    return agents


def all_know_all(agents: list[Agent]) -> bool:
    # The names are as often in the answer as there are members.
    return all(Rpc(agent.ip).members().count(b"ProtocolCur") == len(agents) for agent in agents)


def heard(agents: list[Agent], text: str, since: float) -> tuple[float, float]:
    """Seconds until the first and the last of these have said it."""
    times: dict[str, float] = {}

    def known() -> bool:
        for agent in agents:
            if agent.name not in times and (at := agent.when(text, since)):
                times[agent.name] = at - since
        return len(times) == len(agents)

    wait(text, known)
    return min(times.values()), max(times.values())
