#!/usr/bin/env python3
"""How fast the agents of a cluster know what happens, and what each sends at rest.

    cargo install --locked --path agent
    agent/benches/news.py ~/.cargo/bin/serf

Starts the agents on loopback addresses, in a network that is only theirs: it counts all that goes
through it, and can lose some of it (`--loss`, which takes iptables). Each time is from before the
command until the last agent has logged it.
"""

import argparse
import itertools
import json
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests" / "agents"))
from testbed.cluster import Agent, Rpc, all_know_all, cluster, heard
from testbed.hosts import isolate, wait

# What the answer to a query takes besides the network: a shell for each agent.
HANDLER = "echo here"


class Clock:
    """Runs commands of the agent, and says how long it takes until everybody knows."""

    def __init__(self, program: str, agents: list[Agent]) -> None:
        self.program, self.agents = program, agents

    def command(self, agent: Agent, *words: str) -> str:
        command = [self.program, words[0], "-rpc-addr", f"{agent.ip}:7373", *words[1:]]
        return subprocess.run(command, stdout=subprocess.PIPE, check=True, text=True).stdout

    def until_last(self, text: str, agent: Agent, *words: str) -> float:
        since = time.monotonic()
        self.command(agent, *words)
        return heard([one for one in self.agents if one is not agent], text, since)[1]


def event(clock: Clock, turn: int) -> float:
    name = f"event-{turn}"
    sender = clock.agents[turn % len(clock.agents)]
    return clock.until_last(f"user-event: {name}\n", sender, "event", "-coalesce=false", name)


def large_event(clock: Clock, turn: int) -> float:
    name = f"large-{turn}"
    return clock.until_last(f"user-event: {name}\n", clock.agents[turn], "event", "-coalesce=false", name, "x" * 8000)


def tags(clock: Clock, turn: int) -> float:
    agent = clock.agents[1 + turn]
    return clock.until_last(f"EventMemberUpdate: {agent.name}\n", agent, "tags", "-set", f"turn={turn}")


def leave(clock: Clock, _turn: int) -> float:
    agent = clock.agents.pop()
    return clock.until_last(f"EventMemberLeave: {agent.name} ", agent, "leave")


def join(clock: Clock, turn: int) -> float:
    since = time.monotonic()
    name = f"newcomer-{turn}"
    agent = Agent(clock.program, name, f"127.89.0.{turn + 1}", ["-join", clock.agents[0].ip])
    took = heard(clock.agents, f"EventMemberJoin: {name} ", since)[1]
    clock.agents.append(agent)
    wait("a complete cluster", lambda: all_know_all(clock.agents))
    return took


def kill(clock: Clock, _turn: int) -> float:
    agent = clock.agents.pop()
    since = time.monotonic()
    agent.end()
    return heard(clock.agents, f"EventMemberFailed: {agent.name} ", since)[1]


def query(clock: Clock, _turn: int) -> float:
    """Until the last answer, beyond what as many handlers take without a network."""
    began = time.monotonic()
    for shell in [subprocess.Popen(["sh", "-c", HANDLER], stdout=subprocess.DEVNULL) for _ in clock.agents]:
        shell.wait()
    handlers = time.monotonic() - began
    command = [clock.program, "query", "-rpc-addr", f"{clock.agents[0].ip}:7373", "where"]
    began = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as running:
        assert running.stdout
        answers = (line for line in running.stdout if line.startswith("Response from"))
        answered = sum(1 for _ in itertools.islice(answers, len(clock.agents)))
        took = time.monotonic() - began
        running.stdout.read()
    assert answered == len(clock.agents), f"{answered} answers"
    return took - handlers


def bytes_sent() -> int:
    """All that this network has carried, with the headers of IP, UDP and TCP."""
    with open("/proc/net/dev", encoding="ascii") as file:
        return next(int(line.split()[9]) for line in file if line.lstrip().startswith("lo:"))


def at_rest(agents: list[Agent], seconds: int) -> float:
    """Bytes that each sends in a second."""
    before = bytes_sent()
    time.sleep(seconds)
    return (bytes_sent() - before) / seconds / len(agents)


def lateness(agents: list[Agent], events: int, pause: float) -> str:
    """How late the last agent has each of many events."""
    client, sent = Rpc(agents[0].ip), []
    for n in range(events):
        sent.append(time.monotonic())
        client.event(f"many-{n}")
        time.sleep(pause)
    time.sleep(10)
    last, had = [0.0] * events, [0] * events
    for agent in agents:
        for at, line in agent.lines:
            if "user-event: many-" in line:
                n = int(line.rsplit("-", 1)[1])
                last[n], had[n] = max(last[n], at - sent[n]), had[n] + 1
    missed = sum(1 for count in had if count < len(agents))
    late = sum(1 for seconds in last if seconds > 3)
    middle, most = statistics.median(last) * 1e3, max(last) * 1e3
    return f"{missed} missed by somebody, {late} later than 3 s; median {middle:.0f} ms, most {most:.0f} ms"


def half_returns(agents: list[Agent], seconds: int) -> str:
    """Half of them stand still for so long; then how long until the others have all of them back."""
    frozen, others = agents[::2], agents[1::2]

    def said(text: str) -> list[float]:
        return [at for agent in others for at, line in list(agent.lines) if at > began and text in line]

    began = time.monotonic()
    for agent in frozen:
        agent.process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    thawed = time.monotonic()
    for agent in frozen:
        agent.process.send_signal(signal.SIGCONT)
    assert said("EventMemberFailed"), "too short for anybody to be taken for failed"
    wait("the return of all", lambda: len(said("EventMemberJoin")) == len(said("EventMemberFailed")))
    returns = said("EventMemberJoin")
    return f"each other sees {len(returns) / len(others):.0f} return, the last after {max(returns) - thawed:.1f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("program", help="the agent")
    parser.add_argument("--size", type=int, default=30, help="agents")
    parser.add_argument("--rounds", type=int, default=9, help="of each kind of news")
    parser.add_argument("--rest", type=int, default=60, metavar="SECONDS", help="of counting bytes")
    parser.add_argument("--events", type=int, default=1000, help="of which the latest counts")
    parser.add_argument("--pause", type=float, default=0.02, metavar="SECONDS", help="between two of them")
    parser.add_argument("--loss", type=float, default=0, metavar="PERCENT", help="of all datagrams")
    parser.add_argument("--freeze", type=int, default=0, metavar="SECONDS", help="for which half stand still")
    options = parser.parse_args()
    if not 2 + options.rounds <= options.size <= 254:
        parser.error("--size is 254 at most, and two more than --rounds at least")
    isolate()

    kinds: list[tuple[str, Callable[[Clock, int], float]]] = [
        ("an event", event),
        ("an event of 8 kB", large_event),
        ("a change of tags", tags),
        ("a query: all answers, beyond the handlers' time", query),
        ("a join, from the start of the process", join),
        ("a leave", leave),
        ("kill -9", kill),
    ]
    if options.loss:
        # Answers are datagrams: some never come.
        kinds = [kind for kind in kinds if kind[1] is not query]
    folder = tempfile.TemporaryDirectory()
    with open(f"{folder.name}/agent.json", "w", encoding="ascii") as file:
        json.dump({"user_event_size_limit": 9216, "event_handlers": [f"query:where={HANDLER}"]}, file)
    agents = cluster(options.program, 8, options.size, ["-config-dir", folder.name])
    try:
        wait("a complete cluster", lambda: all_know_all(agents))
        if options.loss:
            rule = f"-A INPUT -p udp -m statistic --mode random --probability {options.loss / 100} -j DROP"
            subprocess.run(["iptables", *rule.split()], check=True)
        time.sleep(30)
        print(f"{options.size} agents, {options.loss:g} % of datagrams lost\n\n| | |\n|---|---|")
        if options.rest:
            print(f"| a second, each at rest | {at_rest(agents, options.rest):.0f} B |", flush=True)
        if options.events:
            late = lateness(agents, options.events, options.pause)
            print(f"| {options.events} events, {options.pause:g} s apart | {late} |", flush=True)
        if options.freeze:
            print(f"| half stand still for {options.freeze} s | {half_returns(agents, options.freeze)} |")
        clock = Clock(options.program, agents)
        for what, measure in kinds if options.rounds else []:
            took = []
            for turn in range(options.rounds):
                took.append(measure(clock, turn) * 1e3)
                time.sleep(1)
            print(f"| {what} | {statistics.median(took):.0f} ms, at most {max(took):.0f} |", flush=True)
    finally:
        for agent in agents:
            agent.end()
        folder.cleanup()


if __name__ == "__main__":
    main()
