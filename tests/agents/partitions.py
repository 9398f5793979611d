#!/usr/bin/env python3
"""Cuts the network of real agents, and prints what users see while the fault lasts.

    tests/agents/partitions.py target/release/serf /usr/bin/serf

Each program and shape gets a cluster of its own, and all run at once, for three minutes. A row has:

  failures  times that an agent marked a member as failed although a path led to it
  noticed   seconds until the minority had marked all others as failed
  event     median seconds until the last agent with a path had an event
  acks      share of those agents that acknowledged a query

Needs Linux, user namespaces, iproute2 and iptables.
"""

import argparse
import json
import math
import os
import re
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from testbed import hosts
from testbed.cluster import Agent, Rpc

SETTLING_SECONDS = 20
ROUNDS = 9
ROUND_SECONDS = 10

# How long the last event may take.
LAST_SECONDS = 40

FAILED = re.compile(r"EventMemberFailed: n(\d+)")


@dataclass(frozen=True)
class Shape:
    # Whether packets between two agents are dropped, given their numbers in order and the size of the cluster.
    cuts: Callable[[int, int, int], bool]
    protocol: str = "all"
    # The first agents, if no path leads from them to the others. Only they send then.
    minority: int = 0


SHAPES = {
    "three-zones": Shape(lambda one, other, size: one < size // 3 <= other < 2 * size // 3),
    "ring": Shape(lambda one, other, size: other * 5 // size - one * 5 // size in (2, 3)),
    "no-udp": Shape(lambda one, other, size: one < size // 3 <= other, protocol="udp"),
    "bridge": Shape(lambda one, other, size: one < size // 2 <= other < size - 1),
    "one-peer": Shape(lambda one, other, size: one == 0 and other < size - 1),
    "minority-3": Shape(lambda one, other, _: one < 3 <= other, minority=3),
}


class Cluster:
    def __init__(self, number: int, program: str, shape: str, size: int) -> None:
        self.program, self.name, self.shape = program, shape, SHAPES[shape]
        self.hosts = [f"host{number}-{index}" for index in range(size)]
        self.agents: list[Agent] = []
        hosts.add_bridge(f"switch{number}", f"10.0.{number}.254/24")
        for index, host in enumerate(self.hosts):
            address = f"10.0.{number}.{index + 1}"
            hosts.add_host(host, f"{address}/24", f"switch{number}")
            seeds = ["-retry-join", f"10.0.{number}.1", "-retry-interval", "1s"] if index else []
            self.agents.append(Agent(program, f"n{index}", address, seeds, hosts.inside(host)))
        self.side = self.agents[: self.shape.minority or size]

    def is_joined(self) -> bool:
        names = [agent.name for agent in self.agents]
        return all(agent.when(f"EventMemberJoin: {name} ", 0) for agent in self.agents for name in names)

    def cut(self) -> None:
        size = len(self.agents)
        for index, host in enumerate(self.hosts):
            rules = [
                f"-A INPUT -s {peer.ip} -p {self.shape.protocol} -j DROP"
                for other, peer in enumerate(self.agents)
                if other != index and self.shape.cuts(min(index, other), max(index, other), size)
            ]
            hosts.run(*hosts.inside(host), "iptables-restore", input="\n".join(["*filter", *rules, "COMMIT\n"]))

    def acks(self, sender: Agent) -> int:
        options = [f"-rpc-addr={sender.ip}:7373", "-format=json", "-timeout=5s"]
        return len(json.loads(hosts.run(self.program, "query", *options, "load"))["Acks"] or [])

    def false_failures(self, since: float) -> int:
        count = 0
        for agent in self.agents:
            for at, line in agent.lines:
                if at > since and (found := FAILED.search(line)):
                    count += (agent in self.side) == (self.agents[int(found[1])] in self.side)
        return count

    def last_logged(self, text: str, since: float) -> float:
        """Returns the seconds until all agents of the sending side have logged a text."""
        return max(agent.when(text, since) or math.inf for agent in self.side) - since

    def measure(self) -> list[str]:
        began = time.monotonic()
        self.cut()
        sent, acks = [], 0
        for number in range(ROUNDS):
            time.sleep(max(0, began + SETTLING_SECONDS + number * ROUND_SECONDS - time.monotonic()))
            sender = self.side[number * len(self.side) // ROUNDS]
            client = Rpc(sender.ip)
            sent.append(time.monotonic())
            client.event(f"round-{number}")
            time.sleep(1)
            acks += self.acks(sender)
        time.sleep(LAST_SECONDS)

        events = [self.last_logged(f"user-event: round-{number}", at) for number, at in enumerate(sent)]
        noticed = [self.last_logged(f"EventMemberFailed: {it.name} ", began) for it in self.agents[len(self.side) :]]
        return [
            str(self.false_failures(began)),
            f"{max(noticed):.0f}" if noticed else "-",
            f"{statistics.median(events):.3f}",
            f"{acks / ROUNDS / len(self.side):.0%}",
        ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("programs", nargs="+", type=os.path.abspath, help="agents: ours or HashiCorp's")
    parser.add_argument("--agents", type=int, default=12, help="in each cluster [default: %(default)s]")
    parser.add_argument("--shapes", nargs="+", choices=SHAPES, default=list(SHAPES), help="[default: all]")
    options = parser.parse_args()
    if not 6 <= options.agents <= 250:
        parser.error(f"--agents is {options.agents}, expected 6 to 250")
    hosts.isolate()

    clusters: list[Cluster] = []
    for shape in options.shapes:
        for program in options.programs:
            print(f"starting {options.agents} agents of {program} for {shape}", flush=True)
            clusters.append(Cluster(len(clusters), program, shape, options.agents))
            hosts.wait("all agents know each other", clusters[-1].is_joined, pause=0.5)
    print("measuring", flush=True)
    with ThreadPoolExecutor(len(clusters)) as pool:
        rows = list(pool.map(Cluster.measure, clusters))
    print(f"{'shape':12}", *(f"{head:>9}" for head in ("failures", "noticed", "event", "acks")), " program")
    for cluster, cells in zip(clusters, rows, strict=True):
        print(f"{cluster.name:12}", *(f"{cell:>9}" for cell in cells), "", cluster.program)


if __name__ == "__main__":
    main()
