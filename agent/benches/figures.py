#!/usr/bin/env python3
"""What our agent and HashiCorp's take and how fast they are, measured side by side.

    cargo build --release --config packaging/static.toml --locked -p serf \
        --target x86_64-unknown-linux-gnu
    agent/benches/figures.py target/x86_64-unknown-linux-gnu/release/serf /usr/bin/serf

Starts a cluster of each on loopback addresses, both at the same time, and prints a table. Times are
of one run on one machine: what they say is the ratio. Processor times are the system's, in steps of
10 ms, as a mean over all agents of a cluster.
"""

import argparse
import os
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests" / "agents"))
from testbed.cluster import Agent, Rpc, all_know_all, cluster, heard
from testbed.hosts import wait

# A join intent of a member that nobody knows, as memberlist packs it.
INTENT = b"\x08\x01\x82\xa5LTime\x01\xa4Node\xa5nobdy"


def start_times(programs: list[str], rounds: int) -> list[list[float]]:
    """Seconds from the start of the process to the first answer over RPC, by turns."""
    times: list[list[float]] = [[] for _ in programs]
    for turn in range(rounds):
        for which, program in enumerate(programs):
            agent = Agent(program, "starting", f"127.8{which}.0.{turn + 1}")
            while True:
                try:
                    Rpc(agent.ip)
                    break
                except ConnectionError:
                    time.sleep(0.0005)
            times[which].append(time.monotonic() - agent.started)
            agent.end()
    return times


def idle(clusters: list[list[Agent]], minutes: float) -> list[float]:
    before = [[agent.processor_ms() for agent in agents] for agents in clusters]
    time.sleep(60 * minutes)
    after = [[agent.processor_ms() for agent in agents] for agents in clusters]
    return [
        statistics.mean(b - a for a, b in zip(*pair)) / minutes for pair in zip(before, after)
    ]


def members_latency(clusters: list[list[Agent]], rounds: int) -> list[float]:
    clients = [Rpc(agents[0].ip) for agents in clusters]
    times: list[list[float]] = [[] for _ in clusters]
    for _ in range(rounds):
        for which, client in enumerate(clients):
            began = time.perf_counter()
            client.members()
            times[which].append(time.perf_counter() - began)
    return [statistics.median(each) for each in times]


def command_latency(programs: list[str], clusters: list[list[Agent]], rounds: int) -> list[float]:
    times: list[list[float]] = [[] for _ in clusters]
    for _ in range(rounds):
        for which, (program, agents) in enumerate(zip(programs, clusters)):
            began = time.perf_counter()
            command = [program, "members", "-rpc-addr", f"{agents[0].ip}:7373"]
            subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
            times[which].append(time.perf_counter() - began)
    return [statistics.median(each) for each in times]


def dissemination(programs: list[str], clusters: list[list[Agent]], rounds: int) -> list[float]:
    results: list[list[float]] = [[] for _ in clusters]
    for turn in range(rounds):
        for which, (program, agents) in enumerate(zip(programs, clusters)):
            name = f"event-{turn}"
            since = time.monotonic()
            command = [program, "event", "-coalesce=false", "-rpc-addr", f"{agents[0].ip}:7373", name]
            subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
            text = f"Received event: user-event: {name}\n"
            results[which].append(heard(agents, text, since)[1])
            time.sleep(0.5)
    return [statistics.median(each) for each in results]


def detection(clusters: list[list[Agent]], rounds: int) -> list[tuple[float, float]]:
    """Kills an agent of each at once; seconds until the first and the last of the others know."""
    results: list[list[tuple[float, float]]] = [[] for _ in clusters]
    for _ in range(rounds):
        victims = [agents.pop() for agents in clusters]
        since = time.monotonic()
        for victim in victims:
            victim.end()
        for which, agents in enumerate(clusters):
            text = f"EventMemberFailed: {victims[which].name} "
            results[which].append(heard(agents, text, since))
    return [
        (statistics.median(first for first, _ in each), statistics.median(last for _, last in each))
        for each in results
    ]


def drops(ip: str) -> int:
    """Datagrams that the system had no room for."""
    local = "".join(f"{int(part):02X}" for part in reversed(ip.split("."))) + f":{7946:04X}"
    with open("/proc/net/udp", encoding="ascii") as file:
        return next(int(line.split()[-1]) for line in file if local in line)


def flood(clusters: list[list[Agent]], packets: int) -> list[float]:
    """Microseconds of processor time for each of many small gossip packets."""
    results = []
    sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    for agents in clusters:
        agent = agents[0]
        before, dropped = agent.processor_ms(), drops(agent.ip)
        for n in range(packets):
            sender.sendto(INTENT, (agent.ip, 7946))
            if n % 100 == 99:
                time.sleep(0.01)
        time.sleep(1)
        taken = packets - (drops(agent.ip) - dropped)
        results.append((agent.processor_ms() - before) * 1000 / taken)
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("ours")
    parser.add_argument("reference")
    parser.add_argument("--size", type=int, default=30, help="agents of each cluster")
    parser.add_argument("--minutes", type=float, default=2, help="of idling")
    parser.add_argument("--rounds", type=int, default=5, help="of kills and of events")
    parser.add_argument("--packets", type=int, default=50_000, help="of the flood")
    options = parser.parse_args()
    programs = [options.ours, options.reference]

    rows = [("binary", [f"{os.path.getsize(p) / 1e6:.1f} MB" for p in programs])]

    def row(what: str, values: Sequence[float | tuple[float, ...]], form: str) -> None:
        rows.append((what, [form.format(*(v if isinstance(v, tuple) else (v,))) for v in values]))

    started = [statistics.median(each) * 1e3 for each in start_times(programs, 20)]
    row("start to first RPC answer, median of 20", started, "{:.1f} ms")
    clusters: list[list[Agent]] = []
    try:
        for which, program in enumerate(programs):
            clusters.append(cluster(program, which, options.size))
        wait("complete clusters", lambda: all(map(all_know_all, clusters)))
        time.sleep(30)
        used = idle(clusters, options.minutes)
        row(f"processor time a minute, idle, mean of {options.size}", used, "{:.0f} ms")
        memory = [
            (statistics.mean(kib) / 1024, max(kib) / 1024)
            for kib in ([agent.resident_kib() for agent in agents] for agents in clusters)
        ]
        row("resident memory, mean and most", memory, "{:.1f} MiB, {:.1f} MiB")
        latency = [seconds * 1e6 for seconds in members_latency(clusters, 200)]
        row("`members` over an open RPC connection, median of 200", latency, "{:.0f} us")
        latency = [seconds * 1e3 for seconds in command_latency(programs, clusters, 20)]
        row("`serf members`, median of 20", latency, "{:.1f} ms")
        spread = [seconds * 1e3 for seconds in dissemination(programs, clusters, options.rounds)]
        row("an event, from the command to the last agent's log", spread, "{:.0f} ms")
        row(
            f"processor time for each of {options.packets} gossip packets of {len(INTENT)} bytes",
            flood(clusters, options.packets),
            "{:.1f} us",
        )
        found = detection(clusters, options.rounds)
        row("kill -9, until the first and the last agent know", found, "{:.1f} s, {:.1f} s")
    finally:
        for agents in clusters:
            for agent in agents:
                agent.end()

    print(f"{options.size} agents each, {os.cpu_count()} processors\n")
    print("| | ours | HashiCorp's |\n|---|---|---|")
    for what, values in rows:
        print(f"| {what} | {values[0]} | {values[1]} |")


if __name__ == "__main__":
    main()
