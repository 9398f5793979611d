"""The scenarios in the simulator."""

import json
import shlex
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

from plan import (
    AFTER_EVENTS,
    AFTER_SPLIT,
    BACKLOG,
    BACKLOG_AT,
    BACKLOG_PAYLOAD,
    EVENTS,
    IDLE,
    IP_AND_UDP_HEADERS,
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

# About what a packet takes between two network namespaces.
LATENCY = "50us"

# Seconds in which a crash must be detected.
DETECTION = 60

# Faults begin once the nodes' probes are under way.
WARM_UP = 2


@dataclass
class Report:
    began_at: float
    bytes_per_second: float
    healed_after: float | None
    detected_after: list[float]
    delivered_after: list[float]


@dataclass
class Simulator:
    program: Path
    size: int
    settings: list[str]

    def run(self, seed: int, seconds: int, *settings: str, trace: Path | None = None) -> Report:
        command = [str(self.program), "run", "calm", "--json", f"--nodes={self.size}", f"--seed={seed}"]
        for setting in (f"lasts={seconds}s", f"network.latency={LATENCY}", *settings, *self.settings):
            command += ["--set", setting]
        if trace:
            command += ["--trace", str(trace)]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            reason = json.loads(result.stdout)["failure"] if result.stdout else result.stderr.strip()
            raise Failure(f"{shlex.join(command)} failed: {reason}")
        report = json.loads(result.stdout)
        if abs(report["simulated"] - report["began_at"] - seconds) > 1:
            raise Failure(f"seed {seed} ran for {report['simulated']} s instead of {seconds} s")
        headers = report["datagrams_per_node_per_second"] * IP_AND_UDP_HEADERS
        return Report(
            report["began_at"],
            report["bytes_per_node_per_second"] + headers,
            report["converged_after"],
            report["noticed_last"],
            report["delivered_after"],
        )

    def idle(self, seed: int) -> Samples:
        return {Figure.IDLE_TRAFFIC: [self.run(seed, IDLE).bytes_per_second]}

    def events(self, seed: int, *settings: str) -> Samples:
        work = f'work=[{{ every="1s", until="{EVENTS}s", event.payload={PAYLOAD} }}]'
        report = self.run(seed, EVENTS + AFTER_EVENTS, work, *settings)
        latencies = report.delivered_after
        if len(latencies) < EVENTS:
            # A node that gossip has missed waits for a push/pull.
            latencies = self.run(seed, EVENTS + LIMIT, work, *settings).delivered_after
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

    def loss(self, seed: int) -> Samples:
        with tempfile.TemporaryDirectory() as directory:
            trace = Path(directory) / "trace"
            report = self.run(seed, LOSSY, f"network.loss={LOSS_PERCENT / 100}", trace=trace)
            refutations = trace.read_text().count(" refutes ")
        return {Figure.REFUTATIONS: [refutations], Figure.LOSS_TRAFFIC: [report.bytes_per_second]}

    def zones(self, seed: int) -> Samples:
        third = self.size // 3
        fault = f'fault.0={{ at="0s", partition={{ side="0..{third}", other="{third}..{2 * third}" }} }}'
        return in_zones(self.events(seed, fault))

    def thin(self, seed: int) -> Samples:
        side = f'side="0..{self.size // 2}"'
        link = f"{side}, bytes_per_second={THIN_BYTES_PER_SECOND}, queue={THIN_QUEUE}"
        period = f'every="10ms", from="{BACKLOG_AT}s", until="{BACKLOG_AT * 1000 + BACKLOG * 10}ms"'
        work = (f"{{ {period}, event={{ nodes={node}, payload={BACKLOG_PAYLOAD} }} }}" for node in (0, -1))
        report = self.run(
            seed,
            SPLIT + AFTER_SPLIT,
            f'fault.0={{ at="0s", link={{ {link} }} }}',
            f'fault.1={{ at="0s", for="{SPLIT}s", partition.{side} }}',
            f"work=[{', '.join(work)}]",
            "deployment.seeds=0",
            # The real payloads are random.
            "config.compress_streams=false",
            # A cluster that does not heal is a result.
            'expect={ unchecked=["agreement"] }',
        )
        return {Figure.THIN_HEALING: [AFTER_SPLIT if report.healed_after is None else report.healed_after]}
