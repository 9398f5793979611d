#!/usr/bin/env python3
"""Runs real agents through stops, leaves, crashes and partitions while they send events and write keys.

Afterwards all agents must form one cluster and have the same keys, and each must have handled every
event or reported its loss. The seed fixes the faults and the work, but not their timing.

Needs iproute2 and user namespaces. Everything that the run starts ends with its namespaces.
"""

import argparse
import random
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from agents import SEEDS, Agent
from testbed.hosts import Failure, add_bridge, isolate, wait_until_none

# Seconds between two operations. A fault comes after every few of them.
PACE = 0.15
OPERATIONS_PER_FAULT = 10

# Seconds after its acknowledgement within which a crash may lose a write.
WRITE_DELAY = 2

# Seconds in which the cluster must recover after the last fault.
RECOVERY = 90

KEYS = 8


@dataclass
class Write:
    value: str | None
    agent: Agent
    at: float
    may_be_lost: bool = False


class Run:
    def __init__(self, options: argparse.Namespace, out: Path) -> None:
        self.random = random.Random(options.seed)
        self.agents = [Agent(index, options.program, out) for index in range(options.agents)]
        self.began = time.monotonic()
        self.is_partitioned = False
        self.last_writes: dict[str, Write] = {}
        # By name and number: the events whose sender has not stopped since.
        self.due: dict[tuple[str, int], Agent] = {}
        self.counts = Counter[str]()

    def note(self, what: str, agents: list[Agent]) -> None:
        self.counts[what] += 1
        print(f"{time.monotonic() - self.began:6.1f} s  {what}", *(it.name for it in agents), flush=True)

    def running(self) -> list[Agent]:
        return [agent for agent in self.agents if agent.process]

    def start_stopped(self) -> None:
        for agent in self.agents:
            if not agent.process:
                self.note("start", [agent])
                agent.start(leaves=self.random.random() < 0.7)

    def stop(self, agents: list[Agent]) -> None:
        how = self.random.choice([signal.SIGTERM, signal.SIGKILL])
        self.note("crash" if how == signal.SIGKILL else "terminate", agents)
        for agent in agents:
            agent.signal(how)
        for write in self.last_writes.values():
            is_recent = time.monotonic() < write.at + WRITE_DELAY
            write.may_be_lost |= how == signal.SIGKILL and write.agent in agents and is_recent
        self.due = {event: sender for event, sender in self.due.items() if sender not in agents}
        for agent in agents:
            agent.wait_for_exit()

    def partition(self, apart: list[Agent]) -> None:
        self.note("partition" if apart else "heal", apart)
        self.is_partitioned = bool(apart)
        for agent in self.agents:
            agent.move_to(int(agent in apart))

    def fault(self) -> None:
        kind = self.random.choice(["stop", "stop", "seeds", "partition", "partition", "start", "start"])
        if kind == "partition":
            size = 0 if self.is_partitioned else self.random.randint(1, len(self.agents) // 2)
            self.partition(self.random.sample(self.agents, size))
        elif kind == "start" or len(self.running()) <= SEEDS:
            self.start_stopped()
        elif kind == "seeds":
            self.stop([agent for agent in self.agents[:SEEDS] if agent.process])
            self.start_stopped()
        else:
            self.stop([self.random.choice(self.running())])

    def operation(self, number: int) -> None:
        agent, key = self.random.choice(self.running()), f"key/{self.random.randrange(KEYS)}"
        kind = self.random.choice(["job", "job", "deploy", "set", "set", "delete"])
        self.counts[kind] += 1
        if kind in ("job", "deploy"):
            done = agent.ask("event", f"-coalesce={kind == 'deploy'}", kind, str(number))
            self.due[kind, number] = agent
        else:
            value = str(number) if kind == "set" else None
            done = agent.ask("state", f"-{kind}", f"{key}={value}" if value else key)
            self.last_writes[key] = Write(value, agent, time.monotonic())
        if done is None:
            raise Failure(f"{agent.name} refused operation {number} ({kind})")

    def split(self) -> list[str]:
        everyone = {agent.name for agent in self.agents}
        absent = {agent.name: everyone - agent.alive() for agent in self.agents}
        return [f"{name} does not see {sorted(others)} alive" for name, others in absent.items() if others]

    def wrong_keys(self) -> list[str]:
        first, *others = (agent.keys() for agent in self.agents)
        problems = [f"the agents' keys differ: {first} and {keys}" for keys in others if keys != first]
        for key, write in self.last_writes.items():
            if first.get(key) != write.value and not write.may_be_lost:
                problems.append(f"{key} is {first.get(key)}, but {write.agent.name} wrote {write.value} last")
        # A plain -set leaves a copy at its writer, which must go with the key.
        for line in (self.agents[0].ask("state", "key/") or "").splitlines():
            if line.split("\t")[1] not in first:
                problems.append(f"a deleted key is still listed: {line}")
        return problems

    def lost_events(self, name: str) -> list[str]:
        """An event counts if any agent has handled it, or if its sender kept running."""
        ltimes = {number: ltime for agent in self.agents for ltime, number in agent.handled(name)}
        numbers = sorted({*ltimes, *(number for kind, number in self.due if kind == name)})
        # Deploys are coalesced, so only the last one must run.
        numbers = numbers[-1:] if name == "deploy" else numbers
        problems = []
        for agent in self.agents:
            handled, losses = {number for _, number in agent.handled(name)}, agent.losses()
            lost = [n for n in numbers if n not in handled and not any(ltimes.get(n) in it for it in losses)]
            if len(lost) > agent.interruptions(name):
                problems.append(f"{agent.name} neither handled nor reported {name} {lost}")
        return problems

    def misordered_events(self) -> list[str]:
        problems = []
        for agent in self.agents:
            jobs = Counter(number for _, number in agent.handled("job"))
            problems += [f"{agent.name} ran job {number} again" for number, runs in jobs.items() if runs > 1]
            deploys = pairwise(number for _, number in agent.handled("deploy"))
            problems += [f"{agent.name} ran deploy {b} after {a}" for a, b in deploys if b <= a]
        return problems

    def run(self, faults: int) -> None:
        self.start_stopped()
        wait_until_none(self.split)
        for number in range(1, faults * OPERATIONS_PER_FAULT + OPERATIONS_PER_FAULT):
            self.operation(number)
            time.sleep(PACE)
            if number % OPERATIONS_PER_FAULT == 0:
                self.fault()
        self.partition([])
        self.start_stopped()
        wait_until_none(
            lambda: self.split() or self.wrong_keys() + self.lost_events("job") + self.lost_events("deploy"),
            RECOVERY,
        )
        self.note("recovered", [])
        if problems := self.misordered_events():
            raise Failure("\n".join(problems))
        self.counts["loss report"] = sum(len(agent.losses()) for agent in self.agents)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("program", type=lambda it: Path(it).resolve(strict=True), help="the serf program")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--faults", type=int, default=10, help="one every two to three seconds")
    parser.add_argument("--agents", type=int, default=5, choices=range(SEEDS + 1, 251), metavar="N")
    parser.add_argument("--out", type=Path, help="where a failed run leaves its files [default: $TMPDIR]")
    options = parser.parse_args()
    isolate()
    # One bridge for each side of a partition.
    add_bridge("side0")
    add_bridge("side1")
    out = Path(tempfile.mkdtemp(prefix=f"serf-faults-{options.seed}-", dir=options.out)).resolve()
    run = Run(options, out)
    try:
        run.run(options.faults)
    except Failure as failure:
        print(f"{failure}\nseed {options.seed} failed; the agents' logs and files are in {out}")
        return 1
    for agent in run.running():
        agent.signal(signal.SIGKILL)
        agent.wait_for_exit()
    shutil.rmtree(out)
    print(f"seed {options.seed} passed:", ", ".join(f"{n} {what}" for what, n in sorted(run.counts.items())))
    return 0


if __name__ == "__main__":
    sys.exit(main())
