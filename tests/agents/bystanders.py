#!/usr/bin/env python3
"""Measures how long healthy agents take to notice a failure while a few other members are sick.

    tests/agents/bystanders.py target/release/serf /usr/bin/serf

Each program and ailment gets a cluster of twelve, and all run at once, for up to five minutes. The healthy agents send one
event per second, and three of their hosts lose power in turn. A row has:

  noticed   for each host, the seconds until all healthy agents had marked it as failed
  failures  times that a healthy agent marked another running, healthy one as failed

Needs Linux, user namespaces, iproute2, iptables and /dev/net/tun.
"""

import argparse
import math
import os
import time
from concurrent.futures import ThreadPoolExecutor

from testbed import ailments, hosts
from testbed.cluster import Agent, Rpc

SIZE = 12

# The agents that each ailment affects.
AILMENTS = {"none": [], "distant": [1, 6], "starved": [1, 4, 6]}
VICTIMS = [9, 10, 11]

ONE_WAY_SECONDS = 0.7
SETTLING_SECONDS = 35
LONGEST_SECONDS = 80


class Cluster:
    def __init__(self, number: int, program: str, ailment: str) -> None:
        self.program, self.ailment = program, ailment
        self.hosts = [f"host{number}-{index}" for index in range(SIZE)]
        self.agents: list[Agent] = []
        self.distant: list[ailments.DistantHost] = []
        self.events = 0
        bridge = f"switch{number}"
        hosts.add_bridge(bridge, f"10.0.{number}.254/24")
        for index, host in enumerate(self.hosts):
            address = f"10.0.{number}.{index + 1}"
            if ailment == "distant" and index in AILMENTS[ailment]:
                self.distant.append(ailments.DistantHost(host, f"{address}/24", bridge))
            else:
                hosts.add_host(host, f"{address}/24", bridge)
            seeds = ["-retry-join", f"10.0.{number}.1", "-retry-interval", "1s"] if index else []
            self.agents.append(Agent(program, f"n{index}", address, seeds, hosts.inside(host)))
        self.healthy = [agent for index, agent in enumerate(self.agents) if index not in AILMENTS[ailment]]

    def is_joined(self) -> bool:
        return all(agent.when(f"EventMemberJoin: {peer.name} ", 0) for agent in self.agents for peer in self.agents)

    def make_sick(self) -> None:
        for host in self.distant:
            host.seconds = ONE_WAY_SECONDS
        if self.ailment == "starved":
            for index in AILMENTS[self.ailment]:
                ailments.starve(self.agents[index].process)

    def work_for_a_second(self) -> None:
        self.events += 1
        Rpc(self.healthy[self.events % len(self.healthy)].ip).event(f"work-{self.events}")
        time.sleep(1)

    def power_off(self, index: int) -> float:
        """Silences a host, and returns the seconds until all healthy agents have marked it as failed."""
        victim = self.agents[index]
        self.healthy.remove(victim)
        hosts.run(*hosts.inside(self.hosts[index]), "iptables", "-P", "OUTPUT", "DROP")
        began = time.monotonic()
        victim.end()
        noticed = math.inf
        while noticed == math.inf and time.monotonic() < began + LONGEST_SECONDS:
            self.work_for_a_second()
            noticed = max(agent.when(f"EventMemberFailed: {victim.name} ", began) or math.inf for agent in self.healthy)
        return noticed - began

    def false_failures(self) -> int:
        verdicts = [f"EventMemberFailed: {agent.name} " for agent in self.healthy]
        return sum(verdict in line for agent in self.healthy for _, line in agent.lines for verdict in verdicts)

    def measure(self) -> str:
        self.make_sick()
        for _ in range(SETTLING_SECONDS):
            self.work_for_a_second()
        noticed = " ".join(f"{self.power_off(index):5.1f}" for index in VICTIMS)
        return f"{self.ailment:8} {noticed} {self.false_failures():9}  {self.program}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("programs", nargs="+", type=os.path.abspath, help="agents: ours or HashiCorp's")
    options = parser.parse_args()
    hosts.isolate()

    clusters: list[Cluster] = []
    for ailment in AILMENTS:
        for program in options.programs:
            print(f"starting {SIZE} agents of {program} for the ailment {ailment}", flush=True)
            clusters.append(Cluster(len(clusters), program, ailment))
            hosts.wait("all agents know each other", clusters[-1].is_joined, pause=0.5)
    print("measuring", flush=True)
    with ThreadPoolExecutor(len(clusters)) as pool:
        rows = list(pool.map(Cluster.measure, clusters))
    print(f"{'ailment':8} {'noticed':>17} {'failures':>9}  program", *rows, sep="\n")


if __name__ == "__main__":
    main()
