#!/usr/bin/env python3
"""Measures how often the regression gate is wrong, on unlike scenarios.

    tests/figures/gate_rates.py target/release/serf-sim

Every sweep has seeds of its own. Each unchanged sweep is the baseline of all other sweeps of its scenario.
"""

import argparse
import json
import subprocess
import tempfile
from collections import Counter
from pathlib import Path

EVENTS = 'work = [{ until = "10s", every = "1s", event.payload = 100 }]'
SLOWER = "probe_interval=1200ms"
BUSIER = "probe_interval=830ms"


def fault(keys: str) -> str:
    return f'fault = [{{ at = "1s", {keys} }}]'


# The name, the nodes, the seconds, the further keys, and a setting that makes it worse by more than the tolerance.
SCENARIOS = [
    ("idle with loss", 8, 20, "network.loss = 0.05", BUSIER),
    ("silent host", 8, 20, fault("power_off.nodes = 3"), SLOWER),
    ("brief outage", 8, 20, fault('for = "9s", power_off.nodes = 3'), SLOWER),
    ("crash among 36", 36, 8, fault("crash.nodes = 3"), "refusal_timeout=0s"),
    ("pause", 8, 15, fault('for = "5s", pause.nodes = 3'), "suspicion_mult=3"),
    ("lost zone", 9, 45, fault('for = "30s", partition.side = "6.."'), "probe_interval=700ms"),
    ("rolling restart", 6, 25, fault('restart = { nodes = "1..4", down = "2s", every = "4s" }'), BUSIER),
    ("events with loss", 10, 15, f'network = {{ loss = 0.02, latency = "5ms" }}\n{EVENTS}', "gossip_burst=0"),
    ("gossiped events", 10, 15, f'config.preset = "hashicorp"\n{EVENTS}', "gossip_interval=240ms"),
    ("key-value writes", 8, 15, 'work = [{ until = "10s", every = "2s", state = {} }]', "probe_interval=750ms"),
]


def verdicts(options: argparse.Namespace, directory: Path, worse: str) -> tuple[Counter[str], Counter[str]]:
    """Returns the verdicts on the unchanged and on the worse sweeps of the scenario in a directory."""

    def run(*arguments: str, check: bool) -> str:
        command = [str(options.simulator.resolve()), *arguments, "--json"]
        return subprocess.run(command, cwd=directory, capture_output=True, text=True, check=check).stdout

    sweeps = range(options.unchanged + options.worse)
    for nth in sweeps:
        seeds = f"{nth * options.seeds}..{(nth + 1) * options.seeds}"
        option = f"--save-baseline=baseline-{nth}" if nth < options.unchanged else f"--set=config.{worse}"
        (directory / f"sweep-{nth}").write_text(run("explore", "scenario.toml", "--seeds", seeds, option, check=True))
    found: tuple[Counter[str], Counter[str]] = (Counter(), Counter())
    for baseline in range(options.unchanged):
        for nth in set(sweeps) - {baseline}:
            result = run("merge", f"sweep-{nth}", f"--baseline=baseline-{baseline}", "--tolerance=10%", check=False)
            found[nth >= options.unchanged][json.loads(result)["baseline"]["verdict"]] += 1
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("simulator", type=Path)
    parser.add_argument("--seeds", type=int, default=200, help="seeds per sweep")
    parser.add_argument("--unchanged", type=int, default=6, help="sweeps of the unchanged scenario")
    parser.add_argument("--worse", type=int, default=2, help="sweeps with the worse setting")
    options = parser.parse_args()
    print("| Scenario | Unchanged: pass, undecided, worse | Worse setting | Pass, undecided, worse |")
    print("|---|---|---|---|")
    for name, nodes, seconds, keys, worse in SCENARIOS:
        with tempfile.TemporaryDirectory() as directory:
            scenario = f'lasts = "{seconds}s"\ncluster = {{ nodes = {nodes}, joined = true }}\n{keys}\n'
            (Path(directory) / "scenario.toml").write_text(scenario)
            both = verdicts(options, Path(directory), worse)
        same, changed = (f"{counts['within']}, {counts['undecided']}, {counts['worse']}" for counts in both)
        print(f"| {name} | {same} | `{worse}` | {changed} |", flush=True)


if __name__ == "__main__":
    main()
