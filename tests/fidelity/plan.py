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
    # Last, because HashiCorp's agent sends its recent events in every later push/pull.
    "events": [Figure.EVENT_LATENCY, Figure.EVENT_TRAFFIC],
}
