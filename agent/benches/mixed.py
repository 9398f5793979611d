#!/usr/bin/env python3
"""Bytes that our agents and HashiCorp's send when they share a cluster.

    agent/benches/mixed.py target/release/serf /usr/bin/serf

Needs iproute2, nftables and user namespaces. Each agent has a network namespace of its own, because on loopback
all TCP clients have the same source address. Counts include IP, UDP and TCP headers, and exclude RPC.
The agents take turns sending events of 100 random hex digits, in all clusters at once.
"""

import argparse
import json
import secrets
import statistics
import sys
import time
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests" / "agents"))
from testbed.cluster import Agent, Rpc, all_know_all
from testbed.hosts import add_bridge, add_host, inside, isolate, run, wait

# Seconds for the gossip about joins to end, and for that about the last event.
AFTER_JOIN = 20
AFTER_EVENTS = 5

COUNTER = """
table ip traffic {
    counter sent {}
    chain output {
        type filter hook output priority 0
        th sport 7946 counter name sent accept
        th dport 7946 counter name sent
    }
}
"""


class Host:
    """An agent in its own network namespace, attached to the bridge."""

    def __init__(self, cleanup: ExitStack, program: str, name: str, ip: str, args: list[str]) -> None:
        host = f"h{ip}"
        add_host(host, f"{ip}/16", "bridge0")
        self.inside = inside(host)
        run(*self.inside, "nft", "-f", "-", input=COUNTER)
        self.agent = Agent(program, name, ip, args, self.inside)
        cleanup.callback(self.agent.end)
        wait(f"the start of {name}", lambda: self.agent.when("Log data", 0) is not None)

    def sent(self) -> int:
        listing = json.loads(run(*self.inside, "nft", "-j", "list", "counter", "ip", "traffic", "sent"))
        return int(listing["nftables"][-1]["counter"]["bytes"])


def start(cleanup: ExitStack, subnet: int, programs: list[str]) -> list[Host]:
    hosts: list[Host] = []
    for n, program in enumerate(programs, 1):
        args = ["-join", hosts[0].agent.ip] if hosts else []
        hosts.append(Host(cleanup, program, f"node-{n:03}", f"10.86.{subnet}.{n}", args))
    wait("a complete cluster", lambda: all_know_all([host.agent for host in hosts]))
    return hosts


def measure(clusters: list[list[Host]], rate: int, seconds: int) -> list[list[float]]:
    """Returns each host's bytes per second. Gossip that trails the last event is included."""
    clients = [[Rpc(host.agent.ip) for host in hosts] for hosts in clusters]
    before = {host: (host.sent(), time.monotonic()) for hosts in clusters for host in hosts}
    began = time.monotonic()
    for n in range(rate * seconds):
        time.sleep(max(0, began + n / rate - time.monotonic()))
        for senders in clients:
            senders[n % len(senders)].event(f"at-{rate}-{n:04}", secrets.token_hex(50).encode())
    time.sleep(max(0, began + seconds + AFTER_EVENTS - time.monotonic()))

    def per_second(host: Host) -> float:
        sent, since = before[host]
        return (host.sent() - sent) / (seconds if rate else time.monotonic() - since)

    return [[per_second(host) for host in hosts] for hosts in clusters]


def summary(rates: list[float]) -> str:
    return f"{statistics.mean(rates):,.0f} ({max(rates):,.0f})" if rates else ""


def numbers(text: str) -> list[int]:
    return [int(word) for word in text.split(",")]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("ours")
    parser.add_argument("reference")
    parser.add_argument("--size", type=int, default=10, help="agents in each cluster")
    parser.add_argument("--mixes", type=numbers, default=[0, 1, 5, 9], help="our agents in each cluster")
    parser.add_argument("--rates", type=numbers, default=[0, 3, 10], help="events per second")
    parser.add_argument("--seconds", type=int, default=30, help="at each rate")
    options = parser.parse_args()
    if not max(options.mixes) <= options.size <= 254:
        parser.error("--size must be at least the largest of --mixes, and at most 254")

    isolate()
    add_bridge("bridge0", "10.86.0.1/16")
    with ExitStack() as cleanup:
        clusters = [
            start(cleanup, subnet, [options.ours] * ours + [options.reference] * (options.size - ours))
            for subnet, ours in enumerate(options.mixes, 1)
        ]
        time.sleep(AFTER_JOIN)
        print("Bytes per second and agent: mean (maximum)\n")
        print("| Events per second | Agents, ours + HashiCorp's | Ours | HashiCorp's | Deliveries |")
        print("|---:|---|---:|---:|---:|")
        for rate in options.rates:
            for ours, hosts, sent in zip(options.mixes, clusters, measure(clusters, rate, options.seconds)):
                logged = f"Received event: user-event: at-{rate}-"
                delivered = sum(logged in line for host in hosts for _, line in list(host.agent.lines))
                deliveries = f"{delivered} of {rate * options.seconds * len(hosts)}" if rate else ""
                mix = f"{ours} + {options.size - ours}"
                row = [str(rate), mix, summary(sent[:ours]), summary(sent[ours:]), deliveries]
                print(f"| {' | '.join(row)} |", flush=True)


if __name__ == "__main__":
    main()
