"""The situations of sites in the simulator."""

import tempfile
from pathlib import Path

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
from simulated import Simulator
from testbed.ailments import STARVED_RUNS, STARVED_STOPS

# The faults last until the run ends, and how the cluster copes is the result.
UNCHECKED = 'expect={ unchecked=["agreement", "false-failures"] }'

# What HashiCorp's agent spends on a packet, as `agent/benches/figures.py` measures it. The default is that of ours.
HASHICORP_PER_INPUT = "91us"


def millis(seconds: float) -> str:
    return f'"{seconds * 1000:.0f}ms"'


def faults(sickness: Sickness, lasts: int, is_hashicorp: bool) -> list[str]:
    found = [f'at="{SITE_SETTLING}s", power_off.nodes={sickness.victim}']
    if sickness.distant:
        found.append(f'link={{ side={list(sickness.distant)}, other="all", latency={millis(DISTANCE)} }}')
    if sickness.halves:
        one, other = map(list, sickness.halves)
        found.append(f"partition={{ side={one}, other={other} }}")
        found.append(f'for="{SECOND_RELAY_AT}s", partition={{ side=-2, other={other} }}')
    if sickness.starved:
        at = RELAY_STARVES_AT if sickness.halves else 0
        least, most = map(millis, STARVED_STOPS)
        times = f"runs={millis(STARVED_RUNS)}, stops={{ from={least}, to={most} }}"
        if is_hashicorp:
            times += f', per_input="{HASHICORP_PER_INPUT}"'
        found.append(f'at="{at}s", for="{lasts - at}s", starve={{ nodes={list(sickness.starved)}, {times} }}')
    return found


def sick(simulator: Simulator, name: str, seed: int) -> Samples:
    sickness = Sickness.named(name, simulator.size)
    lasts = SITE_SETTLING + LIMIT
    chosen = faults(sickness, lasts, is_hashicorp="config.preset=hashicorp" in simulator.settings)
    settings = [f"fault.{nth}={{ {fault} }}" for nth, fault in enumerate(chosen)]
    work = f'work=[{{ every="1s", until="{lasts}s", event.nodes={sickness.senders()} }}]'
    with tempfile.TemporaryDirectory() as directory:
        trace = Path(directory) / "trace"
        report = simulator.run(seed, lasts, *settings, work, UNCHECKED, trace=trace)
        lines = [line.split()[:4] for line in trace.read_text().splitlines()]
    since = report.began_at + SITE_SETTLING
    noticed: dict[str, float] = {}
    for at, observer, *_ in (words for words in lines if words[2:] == ["failed", f"node-{sickness.victim}"]):
        # A verdict from before the power loss stands only if there is no later one.
        if noticed.get(observer, 0) < since:
            noticed[observer] = float(at)
    times = [noticed.get(f"node-{observer}", 0) for observer in sickness.observers()]
    if not all(times) or max(times) < since:
        raise Failure(f"seed {seed}: not all observers have noticed the power loss")
    return {sickness.figure: [max(times) - since]}


def firewall(simulator: Simulator, seed: int) -> Samples:
    fault = f'fault.0={{ firewall.side="0..{simulator.size // 2}" }}'
    work = f'work=[{{ every="1s", from="{SITE_SETTLING}s", until="{SITE_SETTLING + 1}s", event.nodes=0 }}]'
    report = simulator.run(seed, SITE_SETTLING + FIREWALL_LIMIT, fault, work, UNCHECKED)
    return {Figure.FIREWALL_LATENCY: report.delivered_after or [FIREWALL_LIMIT]}
