"""A router, and a network namespace for each host. The router counts and drops their packets."""

import json
from dataclasses import dataclass
from pathlib import Path

from testbed import hosts

# A host's packets count even if they are then dropped. RPC ends at the router, and does not count.
RULES = """
table ip router {
    counter datagrams {}
    counter segments {}
    counter handshakes {}
    chain counting {
        type filter hook forward priority 0
        ip protocol udp counter name datagrams
        ip protocol tcp counter name segments
        tcp flags syn counter name handshakes
    }
    chain faults {
        type filter hook forward priority 1
    }
}
"""

# Bytes of the IP and TCP headers with Linux's default options, and of the further options in a SYN.
SEGMENT_HEADERS = 52
SYN_OPTIONS = 8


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
    hosts.ip("link set eth0 gso_max_segs 1", f"route add default via 10.0.{host}.1", host=f"host{host}")


def inside(host: int) -> list[str]:
    """Returns the prefix that runs a command on a host."""
    return hosts.inside(f"host{host}")


def cut_off(side: list[int]) -> None:
    """Silently drops all packets between these hosts and the others."""
    addresses = "{ " + ", ".join(map(address, side)) + " }"
    rules = f"""add rule ip router faults ip saddr {addresses} ip daddr != {addresses} drop
        add rule ip router faults ip saddr != {addresses} ip daddr {addresses} drop
    """
    run("nft -f -", rules)


def heal() -> None:
    run("nft flush chain ip router faults")


def traffic() -> Traffic:
    listing = json.loads(run("nft -j list counters"))["nftables"]
    counters = {it["counter"]["name"]: it["counter"] for it in listing if "counter" in it}
    datagrams, segments = counters["datagrams"], counters["segments"]
    headers = segments["packets"] * SEGMENT_HEADERS + counters["handshakes"]["packets"] * SYN_OPTIONS
    return Traffic(datagrams["packets"], datagrams["bytes"] + segments["bytes"] - headers, headers)
