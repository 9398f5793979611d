#!/usr/bin/env python3
"""How long an agent's node leaves a ping unanswered in a large cluster.

    agent/benches/pauses.py ~/.cargo/bin/serf

Announces members with a service in one push/pull of memberlist's format, repeats it, and then changes all
their tags. The agent has a snapshot, a template, DNS and HTTP. Each figure is the most CPU time that the
node's thread has used between a ping and its ack, so waiting for a processor does not count.
"""

import argparse
import json
import socket
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests" / "agents"))
from testbed.cluster import Agent
from testbed.hosts import isolate, wait

IP = "127.0.0.1"
GOSSIP = (IP, 7946)
SECONDS = 3
TEMPLATE = "{% for s in services.web | default([]) %}{{ s.node }}\n{% endfor %}"


def pack(value: object) -> bytes:
    """Encodes a small value as msgpack."""
    if isinstance(value, bool):
        return bytes([0xC2 + value])
    if isinstance(value, int):
        return b"\xcd" + value.to_bytes(2, "big")
    if isinstance(value, str):
        return bytes([0xA0 + len(value)]) + value.encode()
    if isinstance(value, bytes):
        return bytes([0xC4, len(value)]) + value
    assert isinstance(value, dict)
    return bytes([0x80 + len(value)]) + b"".join(pack(key) + pack(item) for key, item in value.items())


def push_pull(members: int, incarnation: int) -> bytes:
    meta = b"\xff" + pack({"svc:web": str(8000 + incarnation)})
    common = {"Meta": meta, "Port": 7946, "Incarnation": incarnation, "State": 0, "Vsn": bytes([1, 5, 2, 2, 5, 5])}
    nodes = ({"Name": f"node-{n}", "Addr": bytes([127, 80, *divmod(n, 256)]), **common} for n in range(members))
    return b"\x06" + pack({"Nodes": members, "UserStateLen": 0, "Join": True}) + b"".join(map(pack, nodes))


def exchange(message: bytes) -> None:
    with socket.create_connection(GOSSIP) as stream:
        stream.sendall(message)
        stream.recv(1)


def longest_pause(thread: Path, message: bytes) -> float:
    """Pings the agent while it handles the message, and returns milliseconds."""
    def used() -> float:
        return int((thread / "schedstat").read_text().split()[0]) / 1e6

    sender = threading.Thread(target=exchange, args=[message])
    longest, end = 0.0, time.monotonic() + SECONDS
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.connect(GOSSIP)
        udp.settimeout(30)
        sender.start()
        while sender.is_alive() or time.monotonic() < end:
            before = used()
            udp.send(b"\x00" + pack({"SeqNo": 1, "Node": "a"}))
            udp.recv(2048)
            longest = max(longest, used() - before)
            time.sleep(0.001)
    return longest


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("serf")
    parser.add_argument("--members", type=int, default=10_000)
    options = parser.parse_args()
    isolate()
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "source").write_text(TEMPLATE)
        template = json.dumps({"source": f"{directory}/source", "destination": f"{directory}/list"})
        settings = [f"templates={template}", f"dns_addr={IP}:8600", f"http_addr={IP}:7374"]
        agent = Agent(options.serf, "a", IP, [f"-snapshot={directory}/s", *(f"-set={it}" for it in settings)])
        wait("the start", lambda: agent.when("Log data will now stream in", 0))
        threads = Path(f"/proc/{agent.process.pid}/task").iterdir()
        thread = next(it for it in threads if (it / "comm").read_text() == "serf-node\n")
        for what, incarnation in [("new", 1), ("known", 1), ("changed", 2)]:
            pause = longest_pause(thread, push_pull(options.members, incarnation))
            print(f"{options.members} {what} members: {pause:.0f} ms")
        rendered = Path(directory, "list")
        wait("all members", lambda: rendered.exists() and len(rendered.read_text().split()) == options.members)
        agent.end()


if __name__ == "__main__":
    main()
