#!/usr/bin/env python3
"""Checks that the gate's seeds or tests find each bug of planted.toml.

All bugs are compiled into one copy of the core, in target/mutants, and are selected at run time.
"""

import argparse
import os
import resource
import subprocess
import sys
import tomllib
from pathlib import Path

from mutants import ROOT, TREE, Mutant, build, build_tests
from unit_tests import limited

# A check that takes more CPU time has found a hang.
SEED_SECONDS = 120
TEST_SECONDS = 900


def planted() -> list[Mutant]:
    """Returns the bugs. Exits if the code of one has changed."""
    bugs = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    mutants = []
    for number, (name, bug) in enumerate(bugs.items(), start=1):
        file = f"core/src/{bug['file']}"
        text = (ROOT / file).read_text()
        if (count := text.count(bug["correct"])) != 1:
            sys.exit(f"error: {name}: {file} has `{bug['correct']}` {count} times; update planted.toml")
        start = text.index(bug["correct"])
        span = (start, start + len(bug["correct"]))
        mutants.append(Mutant(number, name, file, span, span, bug["wrong"]))
    return mutants


def first_to_fail(checks: dict[str, list[str]], number: int) -> str | None:
    """Returns the first check that fails with a bug. The number zero selects no bug."""
    environment = os.environ | {"MUTANT": str(number)}
    for name, command in checks.items():
        folder = TREE / ("core/tests/unit" if name == "core tests" else "sim/tests")
        if subprocess.run(command, cwd=folder, env=environment, capture_output=True, check=False).returncode:
            return name
    return None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="the bugs to try (default: all)")
    parser.add_argument("--check", action="store_true", help="only check that each bug still fits the code")
    args = parser.parse_args()
    mutants = planted()
    if unknown := set(args.names) - {mutant.name for mutant in mutants}:
        parser.error(f"planted.toml has no bug {min(unknown)}")
    if args.check:
        return

    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    print(f"building {len(mutants)} bugs", flush=True)
    checks = {
        "seeds": [*limited(build(mutants), SEED_SECONDS), "explore", "--seeds=0..24", "--json"],
        "core tests": limited(build_tests("serf-test-core", "core"), TEST_SECONDS),
        "sim tests": limited(build_tests("serf-test-sim", "sim"), TEST_SECONDS),
    }
    if check := first_to_fail(checks, 0):
        sys.exit(f"error: the {check} fail without a bug")
    missed = []
    for mutant in mutants:
        if not args.names or mutant.name in args.names:
            check = first_to_fail(checks, mutant.number)
            print(f"{check or 'MISSED':10} {mutant.name}", flush=True)
            if not check:
                missed.append(mutant.name)
    if missed:
        sys.exit(f"error: no seed and no test finds {', '.join(missed)}")


if __name__ == "__main__":
    main()
