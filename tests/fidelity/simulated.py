"""The scenarios in the simulator."""

import json
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path

from plan import (
    AFTER_EVENTS,
    AFTER_SPLIT,
    EVENTS,
    IDLE,
    IP_AND_UDP_HEADERS,
    LIMIT,
    PAYLOAD,
    SPLIT,
    Failure,
    Figure,
    Samples,
)

# About what a packet takes between two network namespaces.
LATENCY = "50us"

# Seconds in which a crash must be detected.
DETECTION = 60

# Faults begin once the nodes' probes are under way.
WARM_UP = 2


@dataclass
class Report:
    bytes_per_second: float
    healed_after: float | None
    detected_after: list[float]
    delivered_after: list[float]


@dataclass
class Simulator:
    program: Path
    size: int
    settings: list[str]

    def run(self, seed: int, seconds: int, *settings: str) -> Report:
        command = [str(self.program), "run", "calm", "--json", f"--nodes={self.size}", f"--seed={seed}"]
        for setting in (f"lasts={seconds}s", f"network.latency={LATENCY}", *settings, *self.settings):
            command += ["--set", setting]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            reason = json.loads(result.stdout)["failure"] if result.stdout else result.stderr.strip()
            raise Failure(f"{shlex.join(command)} failed: {reason}")
        report = json.loads(result.stdout)
        if abs(report["simulated"] - report["began_at"] - seconds) > 1:
            raise Failure(f"seed {seed} ran for {report['simulated']} s instead of {seconds} s")
        headers = report["datagrams_per_node_per_second"] * IP_AND_UDP_HEADERS
        return Report(
            report["bytes_per_node_per_second"] + headers,
            report["converged_after"],
            report["noticed_last"],
            report["delivered_after"],
        )

    def idle(self, seed: int) -> Samples:
        return {Figure.IDLE_TRAFFIC: [self.run(seed, IDLE).bytes_per_second]}

    def events(self, seed: int) -> Samples:
        work = f'work=[{{ every="1s", until="{EVENTS}s", event.payload={PAYLOAD} }}]'
        report = self.run(seed, EVENTS + AFTER_EVENTS, work)
        latencies = report.delivered_after
        if len(latencies) < EVENTS:
            # A node that gossip has missed waits for a push/pull.
            latencies = self.run(seed, EVENTS + LIMIT, work).delivered_after
        if len(latencies) != EVENTS:
            raise Failure(f"seed {seed}: {len(latencies)} of {EVENTS} events reached all nodes")
        return {
            Figure.EVENT_LATENCY: [seconds * 1000 for seconds in latencies],
            Figure.EVENT_TRAFFIC: [report.bytes_per_second],
        }

    def crash(self, seed: int, is_silent: bool) -> Samples:
        fault = f'fault.0={{ at="{WARM_UP}s", {"power_off" if is_silent else "crash"}.nodes="any 1" }}'
        # The expectation fails the run unless every node notices.
        report = self.run(seed, WARM_UP + DETECTION, fault, f"expect.detected_within={DETECTION - 1}s")
        return {Figure.SILENT if is_silent else Figure.KILLED: report.detected_after}

    def split(self, seed: int) -> Samples:
        fault = f'fault.0={{ at="0s", for="{SPLIT}s", partition.side="50%" }}'
        report = self.run(seed, SPLIT + AFTER_SPLIT, fault)
        if not report.healed_after:
            raise Failure(f"seed {seed}: the split had no effect, or did not heal")
        return {
            Figure.HEALING: [report.healed_after],
            Figure.SPLIT_TRAFFIC: [report.bytes_per_second * (SPLIT + AFTER_SPLIT) / 1000],
        }
