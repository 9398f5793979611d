"""The scenarios on real agents. All times are those at which a line of an agent's log arrived."""

import random
import re
import socket
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import network
from plan import (
    AFTER_EVENTS,
    AFTER_SPLIT,
    BACKLOG,
    BACKLOG_AT,
    BACKLOG_PAYLOAD,
    EVENTS,
    IDLE,
    LIMIT,
    LOSS_PERCENT,
    LOSSY,
    PAYLOAD,
    SPLIT,
    THIN_BYTES_PER_SECOND,
    THIN_QUEUE,
    Failure,
    Figure,
    Samples,
    in_zones,
)
from testbed.cluster import Agent, Rpc

# Seconds over which the agents start. It is their longest fixed period, so that their timers are not in step.
START = 30

# An idle node sends a ping and an ack per second. A quiet cluster sends little more than that.
QUIET_DATAGRAMS = 2.2
QUIET_SECONDS = 3

MEMBER_EVENT = re.compile(r"EventMember(Join|Failed|Leave)[^:]*: (\S+)")


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))


class Host:
    """A running agent, and the view that its log implies."""

    def __init__(self, index: int, program: Path, flags: list[str]) -> None:
        self.index = index
        self.name = f"node-{index}"
        self.agent = Agent(str(program), self.name, network.address(index), flags, network.inside(index))
        self.lines_read = 0
        # By member: when it joined or failed, and whether it has been alive since.
        self.changes: dict[str, list[tuple[float, bool]]] = defaultdict(list)

    def read_log(self) -> None:
        if self.agent.process.poll() is not None:
            log = "".join(line for _, line in self.agent.lines)
            raise Failure(f"{self.name} ended with status {self.agent.process.returncode}. Its log:\n{log}")
        lines = self.agent.lines[self.lines_read :]
        self.lines_read += len(lines)
        for at, line in lines:
            if found := MEMBER_EVENT.search(line):
                self.changes[found[2]].append((at, found[1] == "Join"))

    def alive(self) -> set[str]:
        return {name for name, changes in self.changes.items() if changes[-1][1]}

    def failed_at(self, name: str, since: float) -> float | None:
        return next((at for at, is_alive in self.changes.get(name, []) if at >= since and not is_alive), None)


@dataclass
class Usage:
    """The cost of a period, per agent."""

    compared_bytes: float
    tcp_header_bytes: float
    cpu_us_per_datagram: float


class Meter:
    """Measures from its creation, while no agent starts or stops."""

    def __init__(self, hosts: list[Host]) -> None:
        self.hosts = hosts
        self.cpu_ms_before = self.cpu_ms()
        self.traffic_before = network.traffic()
        self.began = time.monotonic()

    def cpu_ms(self) -> float:
        for host in self.hosts:
            host.read_log()
        return sum(host.agent.processor_ms() for host in self.hosts)

    def after(self, seconds: float) -> Usage:
        """Waits until this long after the beginning."""
        if time.monotonic() > self.began + seconds:
            raise Failure(f"the machine is too slow to finish the work within {seconds} s")
        sleep_until(self.began + seconds)
        sent = network.traffic().since(self.traffic_before)
        if sent.datagrams == 0:
            raise Failure("the router has counted no datagram")
        return Usage(
            sent.compared_bytes / len(self.hosts),
            sent.tcp_header_bytes / len(self.hosts),
            (self.cpu_ms() - self.cpu_ms_before) * 1000 / sent.datagrams,
        )


class Fleet:
    """A cluster. Each scenario begins and ends with all its agents running."""

    def __init__(self, program: Path, size: int, flags: list[str]) -> None:
        self.program = program
        self.flags = flags
        self.hosts: list[Host] = []
        network.create_router()
        began = time.monotonic()
        for index, delay in enumerate(sorted(random.uniform(0, START) for _ in range(size))):
            sleep_until(began + delay)
            network.add_host(index)
            self.hosts.append(self.start(index, through=self.hosts[0] if self.hosts else None))

    def start(self, index: int, through: Host | None) -> Host:
        join = ["-join", through.agent.ip] if through else []
        host = Host(index, self.program, self.flags + join)

        def has_started() -> bool:
            host.read_log()
            return host.agent.when("Log data", 0) is not None

        self.wait(f"{host.name} has not started", has_started, pause=0.02)
        return host

    def wait(self, problem: str, is_done: Callable[[], bool], pause: float = 0.5) -> None:
        deadline = time.monotonic() + LIMIT
        while True:
            for host in self.hosts:
                host.read_log()
            if is_done():
                return
            if time.monotonic() > deadline:
                raise Failure(f"{problem} after {LIMIT} s")
            time.sleep(pause)

    def agrees(self) -> bool:
        everyone = {host.name for host in self.hosts}
        return all(host.alive() == everyone for host in self.hosts)

    def settle(self) -> None:
        """Waits until all views are complete, and the gossip about earlier changes has ended."""

        def is_quiet() -> bool:
            before = network.traffic()
            time.sleep(QUIET_SECONDS)
            sent = network.traffic().since(before)
            return sent.datagrams / QUIET_SECONDS / len(self.hosts) <= QUIET_DATAGRAMS

        self.wait("the cluster is not complete and quiet", lambda: self.agrees() and is_quiet())

    def idle(self) -> Samples:
        usage = Meter(self.hosts).after(IDLE)
        return {
            Figure.IDLE_TRAFFIC: [usage.compared_bytes / IDLE],
            Figure.IDLE_TCP_HEADERS: [usage.tcp_header_bytes / IDLE],
            Figure.IDLE_CPU: [usage.cpu_us_per_datagram],
        }

    def events(self, has_random_payloads: bool) -> Samples:
        socket.setdefaulttimeout(LIMIT)
        clients = [Rpc(host.agent.ip) for host in self.hosts]
        meter = Meter(self.hosts)
        sent_at: dict[str, float] = {}
        for number in range(EVENTS):
            name = f"event-{number}"
            payload = random.randbytes(PAYLOAD) if has_random_payloads else b"x" * PAYLOAD
            # The random delay keeps the events out of step with the gossip timers.
            sleep_until(meter.began + number + random.uniform(0, 0.2))
            sent_at[name] = time.monotonic()
            random.choice(clients).event(name, payload)
        usage = meter.after(EVENTS + AFTER_EVENTS)
        return {
            Figure.EVENT_LATENCY: [(self.delivered_at(name, at) - at) * 1000 for name, at in sent_at.items()],
            Figure.EVENT_TRAFFIC: [usage.compared_bytes / (EVENTS + AFTER_EVENTS)],
            Figure.EVENT_CPU: [usage.cpu_us_per_datagram],
        }

    def delivered_at(self, event: str, since: float) -> float:
        text = f"Received event: user-event: {event}\n"
        return self.last(f"{event} has not reached all agents", lambda host: host.agent.when(text, since))

    def last(self, problem: str, when: Callable[[Host], float | None]) -> float:
        """Waits until something has happened at every agent, and returns the latest time."""
        self.wait(problem, lambda: all(when(host) for host in self.hosts))
        return max(filter(None, map(when, self.hosts)))

    def crash(self, is_silent: bool) -> Samples:
        victim = random.choice(self.hosts)
        self.hosts.remove(victim)
        if is_silent:
            network.cut_off([victim.index])
        since = time.monotonic()
        victim.agent.end()
        problem = f"not all agents have marked {victim.name} as failed"
        known_at = self.last(problem, lambda host: host.failed_at(victim.name, since))
        network.heal()
        self.hosts.append(self.start(victim.index, through=random.choice(self.hosts)))
        return {Figure.SILENT if is_silent else Figure.KILLED: [known_at - since]}

    def split(self) -> Samples:
        side = random.sample(self.hosts, len(self.hosts) // 2)
        meter = Meter(self.hosts)
        network.cut_off([host.index for host in side])
        sleep_until(meter.began + SPLIT)
        ended = self.end_split()
        usage = meter.after(SPLIT + AFTER_SPLIT)
        self.wait("the split has not healed", self.agrees)
        agreed = self.first_agreement(ended)
        if agreed is None:
            raise Failure("the logs show no moment at which the split healed")
        return {
            Figure.HEALING: [agreed - ended],
            Figure.SPLIT_TRAFFIC: [usage.compared_bytes / 1000],
            Figure.SPLIT_TCP_HEADERS: [usage.tcp_header_bytes / 1000],
            Figure.SPLIT_CPU: [usage.cpu_us_per_datagram],
        }

    def end_split(self) -> float:
        """Heals a split that every agent has noticed, and returns the time."""
        for host in self.hosts:
            host.read_log()
            if len(host.alive()) == len(self.hosts):
                raise Failure(f"{host.name} has not noticed the split")
        network.heal()
        return time.monotonic()

    def loss(self) -> Samples:
        network.lose(LOSS_PERCENT)
        meter = Meter(self.hosts)
        usage = meter.after(LOSSY)
        lines = [line for host in self.hosts for at, line in host.agent.lines if at >= meter.began]
        network.heal()
        return {
            Figure.REFUTATIONS: [sum("Refuting a" in line for line in lines)],
            Figure.LOSS_TRAFFIC: [usage.compared_bytes / LOSSY],
        }

    def zones(self, has_random_payloads: bool) -> Samples:
        third = len(self.hosts) // 3
        network.cut_between(range(third), range(third, 2 * third))
        samples = self.events(has_random_payloads)
        network.heal()
        return in_zones(samples)

    def thin(self) -> Samples:
        size = len(self.hosts)
        near, far = range(size // 2), range(size // 2, size)
        network.share_link(near, far, THIN_BYTES_PER_SECOND, THIN_QUEUE)
        # A link that passed nothing would look like a cluster that does not heal.
        self.settle()
        began = time.monotonic()
        network.cut_between(near, far)
        sleep_until(began + BACKLOG_AT)
        for sender in (0, size - 1):
            client = Rpc(network.address(sender))
            for _ in range(BACKLOG):
                client.event("backlog", random.randbytes(BACKLOG_PAYLOAD))
        sleep_until(began + SPLIT)
        ended = self.end_split()
        sleep_until(ended + AFTER_SPLIT)
        for host in self.hosts:
            host.read_log()
        agreed = self.first_agreement(ended)
        return {Figure.THIN_HEALING: [AFTER_SPLIT if agreed is None else agreed - ended]}

    def first_agreement(self, since: float) -> float | None:
        """Returns the first time after `since` at which every agent listed all members as alive."""
        changes = [
            (at, host.name, member, is_alive)
            for host in self.hosts
            for member, history in host.changes.items()
            for at, is_alive in history
        ]
        alive_pairs: set[tuple[str, str]] = set()
        for at, observer, member, is_alive in sorted(changes):
            if is_alive:
                alive_pairs.add((observer, member))
            else:
                alive_pairs.discard((observer, member))
            if at >= since and len(alive_pairs) == len(self.hosts) ** 2:
                return at
        return None
