"""The situations of sites on real agents: sick members beside healthy ones, and a firewall."""

import itertools
import random
import socket
import time
from contextlib import ExitStack

import network
from plan import (
    DISTANCE,
    FIREWALL_LIMIT,
    LIMIT,
    RELAY_STARVES_AT,
    SECOND_RELAY_AT,
    SITE_SETTLING,
    Failure,
    Figure,
    Samples,
    Sickness,
)
from real import Fleet, Host
from testbed import ailments
from testbed.cluster import Rpc


class Sites:
    """Each situation begins and ends with all agents running and healthy."""

    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        self.serials = itertools.count()
        socket.setdefaulttimeout(LIMIT)

    def host(self, index: int) -> Host:
        return next(host for host in self.fleet.hosts if host.index == index)

    def send(self, sender: int) -> str:
        name = f"site-{next(self.serials)}"
        Rpc(network.address(sender)).event(name)
        return name

    def work(self, sickness: Sickness, seconds: int) -> None:
        for _ in range(seconds):
            self.send(random.choice(sickness.senders()))
            time.sleep(1)
        for host in self.fleet.hosts:
            host.read_log()

    def sick(self, name: str) -> Samples:
        sickness = Sickness.named(name, len(self.fleet.hosts))
        with ExitStack() as cures:
            if sickness.distant:
                cures.enter_context(network.delayed(sickness.distant, DISTANCE))
            passed = self.establish_relay(sickness)
            for index in sickness.starved:
                cures.callback(ailments.starve(self.host(index).agent.process).set)
            self.work(sickness, SITE_SETTLING - passed)
            seconds = self.power_off(sickness)
        network.heal()
        self.fleet.hosts.append(self.fleet.start(sickness.victim, through=self.host(0)))
        return {sickness.figure: [seconds]}

    def establish_relay(self, sickness: Sickness) -> int:
        """Makes the last node the relay between the halves, if there are any. Returns the seconds that this took."""
        if not sickness.halves:
            return 0
        network.cut_between(*sickness.halves)
        network.cut_between(range(sickness.size - 2, sickness.size - 1), sickness.halves[1], chain="brief")
        self.work(sickness, SECOND_RELAY_AT)
        network.heal("brief")
        self.work(sickness, RELAY_STARVES_AT - SECOND_RELAY_AT)
        return RELAY_STARVES_AT

    def power_off(self, sickness: Sickness) -> float:
        """Returns the seconds until the observers have marked the victim as failed."""
        victim = self.host(sickness.victim)
        observers = [host for host in map(self.host, sickness.observers()) if victim.name in host.alive()]
        if not observers:
            raise Failure(f"{victim.name} was marked as failed while it ran")
        self.fleet.hosts.remove(victim)
        network.cut_off([victim.index])
        since = time.monotonic()
        victim.agent.end()
        while not all(times := [host.failed_at(victim.name, since) for host in observers]):
            if time.monotonic() > since + LIMIT:
                raise Failure(f"not all observers have marked {victim.name} as failed after {LIMIT} s")
            self.work(sickness, 1)
        return max(filter(None, times)) - since

    def firewall(self) -> Samples:
        size = len(self.fleet.hosts)
        network.add_firewall(range(size // 2), range(size // 2, size))
        time.sleep(SITE_SETTLING)
        since = time.monotonic()
        text = f"Received event: user-event: {self.send(0)}\n"
        seconds = float(FIREWALL_LIMIT)
        while time.monotonic() < since + FIREWALL_LIMIT:
            if all(times := [host.agent.when(text, since) for host in self.fleet.hosts]):
                seconds = max(filter(None, times)) - since
                break
            time.sleep(0.5)
        network.heal()
        return {Figure.FIREWALL_LATENCY: [seconds]}
