"""A router, and a network namespace for each host. The router counts and drops their packets."""

import json
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from testbed import ailments, hosts

# A host's packets count even if they are then dropped. RPC ends at the router, and does not count.
RULES = """
table ip router {
    counter datagrams {}
    counter segments {}
    counter handshakes {}
    chain counting {
        type filter hook forward priority 0
        iifname "wan*" accept
        ip protocol udp counter name datagrams
        ip protocol tcp counter name segments
        tcp flags syn counter name handshakes
    }
    chain faults {
        type filter hook forward priority 1
    }
    chain brief {
        type filter hook forward priority 2
    }
}
"""

# Bytes of the IP and TCP headers with Linux's default options, and of the further options in a SYN.
SEGMENT_HEADERS = 52
SYN_OPTIONS = 8

# The device that delays packets, and the routing table that leads to it.
DELAY_LINE = "wan-delay"
DELAY_TABLE = 9


@dataclass
class Traffic:
    """What all hosts have sent."""

    datagrams: int
    # Datagrams with their headers, and the payload of streams.
    compared_bytes: int
    tcp_header_bytes: int

    def since(self, earlier: "Traffic") -> "Traffic":
        return Traffic(
            self.datagrams - earlier.datagrams,
            self.compared_bytes - earlier.compared_bytes,
            self.tcp_header_bytes - earlier.tcp_header_bytes,
        )


def run(command: str, stdin: str = "") -> str:
    return hosts.run(*command.split(), input=stdin)


def create_router() -> None:
    """Call it after `hosts.isolate`."""
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    run("nft -f -", RULES)


def address(host: int) -> str:
    return f"10.0.{host}.2"


def add_host(host: int) -> None:
    hosts.add_host(f"host{host}", f"{address(host)}/24")
    hosts.ip(f"address add 10.0.{host}.1/24 dev host{host}")
    # Without `gso_max_segs`, the router would see many segments under one header.
    hosts.ip("link set eth0 gso_max_segs 1", host=f"host{host}")
    # The simulator models CUBIC, which need not be this machine's default.
    hosts.ip(f"route add default via 10.0.{host}.1 congctl cubic", host=f"host{host}")


def inside(host: int) -> list[str]:
    """Returns the prefix that runs a command on a host."""
    return hosts.inside(f"host{host}")


def address_set(side: Iterable[int]) -> str:
    return "{ " + ", ".join(map(address, side)) + " }"


def cut_off(side: list[int]) -> None:
    """Silently drops all packets between these hosts and the others."""
    addresses = address_set(side)
    rules = f"""add rule ip router faults ip saddr {addresses} ip daddr != {addresses} drop
        add rule ip router faults ip saddr != {addresses} ip daddr {addresses} drop
    """
    run("nft -f -", rules)


def drop(senders: range, receivers: range, packets: str = "", chain: str = "faults") -> None:
    match = f"ip saddr {address_set(senders)} ip daddr {address_set(receivers)}"
    run("nft -f -", f"add rule ip router {chain} {match} {packets} drop")


def cut_between(one: range, other: range, packets: str = "", chain: str = "faults") -> None:
    drop(one, other, packets, chain)
    drop(other, one, packets, chain)


def add_firewall(inside: range, outside: range) -> None:
    """Drops all datagrams between two sets of hosts, and lets only those inside open connections."""
    cut_between(inside, outside, "ip protocol udp")
    drop(outside, inside, "tcp flags & (syn | ack) == syn")


@contextmanager
def delayed(distant: Iterable[int], seconds: float) -> Iterator[None]:
    """Delays what these hosts send and receive. All calls of a run must have the same delay."""
    settings = Path("/proc/sys/net/ipv4/conf", DELAY_LINE)
    if not settings.exists():
        ailments.add_delay_line(DELAY_LINE, seconds)
        # Packets return on another device than their source is behind. A device without an address fails any check.
        for device in settings, settings.with_name("all"):
            (device / "rp_filter").write_text("0")
        hosts.ip(f"route add default dev {DELAY_LINE} table {DELAY_TABLE}")
        hosts.ip(*(f"rule add priority 1 iif {device} table main" for device in (DELAY_LINE, "lo")))
    rules = [f"priority 2 {end} {address(host)} table {DELAY_TABLE}" for host in distant for end in ("from", "to")]
    hosts.ip(*(f"rule add {rule}" for rule in rules))
    try:
        yield
    finally:
        hosts.ip(*(f"rule delete {rule}" for rule in rules))


def lose(percent: int) -> None:
    run("nft -f -", f"add rule ip router faults numgen random mod 100 < {percent} drop")


def share_link(one: range, other: range, bytes_per_second: int, queue: int) -> None:
    """Limits the traffic between two sets of hosts, for the rest of the run.

    A queue belongs to one device, so each direction takes a detour through a host that sends it back.
    """
    for table, (senders, receivers) in enumerate(((one, other), (other, one)), 1):
        name = f"wan{table}"
        hosts.add_host(name, f"10.1.{table}.2/24")
        hosts.ip(f"address add 10.1.{table}.1/24 dev {name}")
        hosts.ip(f"route add default via 10.1.{table}.1", host=name)
        hosts.run(*hosts.inside(name), "tee", "/proc/sys/net/ipv4/ip_forward", input="1")
        # Packets return on another device than their source is behind.
        Path(f"/proc/sys/net/ipv4/conf/{name}/rp_filter").write_text("2")
        run(f"tc qdisc add dev {name} root tbf rate {bytes_per_second}bps burst 8k limit {queue}")
        hosts.ip(*(f"route add {address(host)} via 10.1.{table}.2 table {table}" for host in receivers))
        hosts.ip(*(f"rule add iif host{host} table {table}" for host in senders))


def heal(chain: str = "faults") -> None:
    run(f"nft flush chain ip router {chain}")


def traffic() -> Traffic:
    listing = json.loads(run("nft -j list counters"))["nftables"]
    counters = {it["counter"]["name"]: it["counter"] for it in listing if "counter" in it}
    datagrams, segments = counters["datagrams"], counters["segments"]
    headers = segments["packets"] * SEGMENT_HEADERS + counters["handshakes"]["packets"] * SYN_OPTIONS
    return Traffic(datagrams["packets"], datagrams["bytes"] + segments["bytes"] - headers, headers)
