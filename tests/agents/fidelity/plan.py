"""What real and simulated nodes both do, and the figures that they report."""

from enum import StrEnum

# Seconds: a whole number of HashiCorp's push/pull periods, at 30 nodes and at 100.
IDLE = 90

# One event per second, and the seconds after the last one in which traffic still counts.
EVENTS = 60
AFTER_EVENTS = 5
PAYLOAD = 100

# Seconds of a split into halves, and the seconds after it in which traffic still counts.
SPLIT = 60
AFTER_SPLIT = 60

# The share of all packets that is lost, and for how many seconds.
LOSS_PERCENT = 20
LOSSY = 420

# A link between two halves, and the events that one node of each sends while it is down.
THIN_BYTES_PER_SECOND = 125_000
THIN_QUEUE = 65_536
BACKLOG = 500
BACKLOG_PAYLOAD = 400
# The second of the split in which they begin to.
BACKLOG_AT = 45

# Seconds within which all nodes must have detected a crash, delivered an event or agreed.
LIMIT = 180

# The simulator counts payloads, and of the headers only those of datagrams can be derived from its report.
IP_AND_UDP_HEADERS = 28


class Failure(Exception):
    """A measurement did not happen."""


class Figure(StrEnum):
    IDLE_TRAFFIC = "Idle traffic, B/s"
    EVENT_LATENCY = "Event reaches all, ms"
    EVENT_TRAFFIC = "Traffic at one event per second, B/s"
    KILLED = "Killed process known to all, s"
    SILENT = "Silent host known to all, s"
    HEALING = "Split heals, s"
    SPLIT_TRAFFIC = "Traffic of the split and the next minute, kB"
    REFUTATIONS = f"Suspicions refuted at {LOSS_PERCENT} % loss"
    LOSS_TRAFFIC = f"Traffic at {LOSS_PERCENT} % loss, B/s"
    ZONES_LATENCY = "Event reaches all of three zones with one cut, ms"
    ZONES_TRAFFIC = "Traffic of those zones, B/s"
    THIN_HEALING = f"Split with a backlog heals over 1 Mbit/s, s ({AFTER_SPLIT}: not by then)"

    # The simulator has no counterpart to these.
    IDLE_TCP_HEADERS = "TCP headers when idle, B/s"
    SPLIT_TCP_HEADERS = "TCP headers of the split and the next minute, kB"
    IDLE_CPU = "CPU time per datagram when idle, us"
    EVENT_CPU = "CPU time per datagram with events, us"
    SPLIT_CPU = "CPU time per datagram in the split, us"


Samples = dict[Figure, list[float]]

# The figures that both sides must report for each scenario.
COMPARED = {
    "idle": [Figure.IDLE_TRAFFIC],
    "killed": [Figure.KILLED],
    "silent": [Figure.SILENT],
    "split": [Figure.HEALING, Figure.SPLIT_TRAFFIC],
    "loss": [Figure.REFUTATIONS, Figure.LOSS_TRAFFIC],
    # Last, because HashiCorp's agent sends its recent events in every later push/pull.
    "events": [Figure.EVENT_LATENCY, Figure.EVENT_TRAFFIC],
    "zones": [Figure.ZONES_LATENCY, Figure.ZONES_TRAFFIC],
    # Nothing can follow it, because the cluster may not recover.
    "thin": [Figure.THIN_HEALING],
}


def in_zones(events: Samples) -> Samples:
    """Returns the figures of events that were sent while two of three zones were cut apart."""
    return {
        Figure.ZONES_LATENCY: events[Figure.EVENT_LATENCY],
        Figure.ZONES_TRAFFIC: events[Figure.EVENT_TRAFFIC],
    }
