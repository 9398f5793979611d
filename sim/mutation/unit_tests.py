"""Runs the core's unit tests against mutants: only those that reach the mutated function, and the quickest first.

All tests take over a minute for each mutant, and most mutants fail a test that takes a millisecond.
"""

import os
import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

MEMORY_LIMIT = 8 << 30
# A test that takes this many times its usual CPU time, and some seconds more, counts as hanging.
SLOWDOWN_LIMIT = 4
SPARE_SECONDS = 2
# The tests of one process take about this long. Starting a process costs more than most tests do.
BATCH_SECONDS = 0.1


def limited(program: Path, cpu_limit: float) -> list[str]:
    """Returns a command that runs a program with limits on its CPU time and memory."""
    limits = f"ulimit -t {int(cpu_limit) + 1} -v {MEMORY_LIMIT >> 10}"
    return ["bash", "-c", f'{limits} && exec "$@"', "-", str(program)]


@dataclass(frozen=True)
class Test:
    name: str
    seconds: float
    # The numbers of the mutants whose functions it calls.
    reached: frozenset[int]


def batches(tests: list[Test]) -> Iterator[list[Test]]:
    batch: list[Test] = []
    for test in tests:
        batch.append(test)
        if sum(it.seconds for it in batch) >= BATCH_SECONDS:
            yield batch
            batch = []
    if batch:
        yield batch


class UnitTests:
    """The tests of a program into which mutants are woven. Each runs once without a mutant, to see what it reaches."""

    def __init__(self, program: Path, folder: Path, jobs: int) -> None:
        self.program, self.folder = program, folder
        listed = subprocess.check_output([program, "--list"], text=True)
        with ThreadPoolExecutor(jobs) as pool:
            tests = pool.map(self.measure, re.findall(r"^(\S+): test$", listed, re.MULTILINE))
            self.tests = sorted(tests, key=lambda test: test.seconds)

    def measure(self, name: str) -> Test:
        command = [str(self.program), "--exact", name]
        with subprocess.Popen(command, cwd=self.folder, env={"REACHED": ""}, stdout=subprocess.PIPE) as child:
            output = child.stdout.read().decode() if child.stdout else ""
            _, status, usage = os.wait4(child.pid, 0)
        if status:
            raise SystemExit(f"{output}error: {name} fails without a mutant")
        return Test(name, usage.ru_utime, frozenset(map(int, re.findall(r"^reached (\d+)$", output, re.MULTILINE))))

    def first_failure(self, number: int, seconds: float) -> str | None:
        """Returns a test that a mutant fails, among those that reach it and together take at most some seconds."""
        for batch in batches([test for test in self.tests if number in test.reached]):
            usual = sum(test.seconds for test in batch)
            seconds -= usual
            if seconds < 0:
                break
            command = limited(self.program, SPARE_SECONDS + SLOWDOWN_LIMIT * usual)
            command += ["--test-threads=1", "--exact", *(test.name for test in batch)]
            options = {"MUTANT": str(number)}
            run = subprocess.run(command, cwd=self.folder, env=options, capture_output=True, text=True, check=False)
            if failed := re.search(r"^test (\S+) \.\.\. FAILED", run.stdout, re.MULTILINE):
                return failed[1]
            if run.returncode:
                return "a test hangs or runs out of memory"
        return None
