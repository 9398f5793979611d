#!/usr/bin/env python3
"""Measures how many bugs `serf-sim explore` finds, by mutation testing.

cargo-mutants lists the mutants of the protocol logic. An optimised build takes minutes, so this script
compiles a random sample into one binary, in target/mutants, and selects the mutant at run time.
Constants and functions that return `impl Trait` cannot be switched like that, and are not sampled.
Mutants that fail no check are also run against the core's unit tests. With `--seeds 0`, only those tests run.
"""

import argparse
import hashlib
import json
import math
import os
import re
import resource
import subprocess
import sys
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from unit_tests import SLOWDOWN_LIMIT, UnitTests, limited

ROOT = Path(__file__).resolve().parents[2]
OUT = ROOT / "target/mutants"
TREE = OUT / "tree"

FEATURES = "broadcast clock context coordinates direct events gossip kv legacy membership probe push_pull queries repair"
PROTOCOL = [f"{folder}/**" for folder in f"{FEATURES} batch keyring leave node packet snapshot spread transport".split()]
# What only the agent calls, parsers of operator input, journals, and what only the simulator calls.
NOT_PROTOCOL = ["coalesce.rs", "lossy.rs", "pattern.rs"]
NOT_PROTOCOL += [f"core/src/node/{name}.rs" for name in ("journal", "simulation")]

SEEDS_PER_RUN = 10

# Figures of `explore` for which more is worse.
COSTS = [
    "bytes per node and second",
    "datagrams per node and second",
    "event delivered after [s]",
    "events that did not reach everybody",
    "events that they said they missed",
    "operator interventions",
    "converged after [s]",
    "crash noticed last after [s]",
    "running nodes taken for failed",
]
# The chance that noise passes the sign test for one of them.
SIGNIFICANCE = 0.002

SWITCH = """
#[allow(missing_docs)]
pub static mut MUTANT: u32 = 0;
// A test harness has no `main` to edit, so the loader calls this.
#[used]
#[unsafe(link_section = ".init_array")]
static SELECT: extern "C" fn() = {
    extern crate std;
    extern "C" fn select() {
        unsafe { MUTANT = std::env::var("MUTANT").map_or(0, |it| it.parse().unwrap()) };
    }
    select
};
// The mutants whose functions have run, which a program lists as it exits.
static mut REACHED: [bool; (1 << 24) + 1] = [false; (1 << 24) + 1];
#[used]
#[unsafe(link_section = ".fini_array")]
static LIST: extern "C" fn() = {
    extern crate std;
    extern "C" fn list() {
        if std::env::var_os("REACHED").is_some() {
            for number in NUMBERS.into_iter().filter(|number| unsafe { REACHED[*number] }) {
                std::println!("reached {number}");
            }
        }
    }
    list
};
"""


@dataclass(frozen=True)
class Mutant:
    """A replacement in `body`, which is a function's or one expression. Spans are offsets into the file's text."""

    number: int
    name: str
    file: str
    body: tuple[int, int]
    span: tuple[int, int]
    replacement: str


def offset(text: str, place: dict[str, int]) -> int:
    lines = text.splitlines(keepends=True)
    return sum(map(len, lines[: place["line"] - 1])) + place["column"] - 1


def body_start(text: str, function: int) -> int:
    """Returns the offset of the first brace of a function that is outside comments and parentheses."""
    depth = 0
    for token in re.compile(r"//.*|[(){]").finditer(text, function):
        depth += {"(": 1, ")": -1}.get(token[0], 0)
        if token[0] == "{" and depth == 0:
            return token.start()
    raise ValueError(f"no function body after offset {function}")


def shuffled_mutants(files: list[str], sample: int, count: int) -> list[Mutant]:
    """Returns `count` random mutants. An edit to one function leaves the order of the others as it is."""
    command = ["cargo", "mutants", "--list", "--json", "--package=serf-core", "--exclude-re=fmt::|is_consistent"]
    command += [f"--file=core/src/{glob}" for glob in files] + [f"--exclude={glob}" for glob in NOT_PROTOCOL]
    seen: Counter[str] = Counter()
    ranked = []
    for item in json.loads(subprocess.check_output(command, cwd=ROOT)):
        if item["function"] and "impl" not in item["function"]["return_type"]:
            key = re.sub(r":\d+:\d+:", "", item["name"])
            seen[key] += 1
            ranked.append((hashlib.sha256(f"{sample} {key} {seen[key]}".encode()).digest(), item))
    print(f"{len(ranked)} mutants to draw from", flush=True)
    mutants = []
    for rank, item in sorted(ranked, key=lambda pair: pair[0])[:count]:
        text = (ROOT / item["file"]).read_text()
        start, end = (offset(text, item["function"]["span"][side]) for side in ("start", "end"))
        span = (offset(text, item["span"]["start"]), offset(text, item["span"]["end"]))
        number, body = int.from_bytes(rank[:3]) + 1, (body_start(text, start), end)
        mutants.append(Mutant(number, item["name"], item["file"], body, span, item["replacement"]))
    return mutants


def weave(text: str, mutants: list[Mutant]) -> tuple[str, dict[Mutant, range]]:
    """Adds a copy of the body for each mutant. Also returns the line numbers of the copies."""
    by_body = defaultdict(list)
    for mutant in mutants:
        by_body[mutant.body].append(mutant)
    woven, done, lines = "", 0, {}
    for (start, end), variants in sorted(by_body.items()):
        woven += text[done:start] + "{\n"
        for mutant in variants:
            first = woven.count("\n") + 1
            body = text[start : mutant.span[0]] + mutant.replacement + text[mutant.span[1] : end]
            is_selected = f"crate::REACHED[{mutant.number}] = true; crate::MUTANT == {mutant.number}"
            woven += f"if unsafe {{ {is_selected} }} {{ {body} }} else\n"
            lines[mutant] = range(first, woven.count("\n") + 1)
        woven, done = woven + "{" + text[start:end] + "}\n}", end
    return woven + text[done:], lines


def write_tree(mutants: list[Mutant]) -> dict[Mutant, range]:
    """Copies the repository with the mutants woven in. Unchanged files keep their modification time."""
    lines: dict[Mutant, range] = {}
    for copy in TREE.glob("*/src/**/*.rs"):
        if not (ROOT / copy.relative_to(TREE)).exists():
            copy.unlink()
    for file in subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, text=True).split():
        content = (ROOT / file).read_bytes()
        if file.startswith("core/src/"):
            text, found = weave(content.decode(), [mutant for mutant in mutants if mutant.file == file])
            lines |= found
            text = text.replace("#![forbid(unsafe_code)]", "#![allow(warnings, unsafe_code)]")
            if file == "core/src/lib.rs":
                text += f"{SWITCH}const NUMBERS: [usize; {len(mutants)}] = {[it.number for it in mutants]};\n"
            content = text.encode()
        copy = TREE / file
        if not copy.exists() or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
    return lines


def viable(mutants: list[Mutant]) -> list[Mutant]:
    """Returns the mutants that compile."""
    while True:
        lines = write_tree(mutants)
        command = ["cargo", "check", "-q", "-p", "serf-core", "--message-format=short"]
        check = subprocess.run(command, cwd=TREE, capture_output=True, text=True, check=False)
        if check.returncode == 0:
            return mutants
        errors = re.findall(r"^(\S+):(\d+):\d+: error", check.stderr, re.MULTILINE)
        rest = [it for it in mutants if not any(file == it.file and int(line) in lines[it] for file, line in errors)]
        if rest == mutants:
            sys.exit(f"{check.stderr}error: no mutant explains this; try another --sample")
        mutants = rest


def build(mutants: list[Mutant]) -> Path:
    write_tree(mutants)
    command = ["cargo", "build", "-q", "--profile=test", "-p", "serf-sim-cli"]
    subprocess.run(command, cwd=TREE, check=True)
    return Path(os.environ.get("CARGO_TARGET_DIR", TREE / "target")) / "debug/serf-sim"


def build_tests(package: str, name: str) -> Path:
    command = ["cargo", "test", "-q", "-p", package, f"--test={name}", "--no-run", "--message-format=json"]
    artifacts = map(json.loads, subprocess.check_output(command, cwd=TREE).splitlines())
    return Path(next(it["executable"] for it in artifacts if it.get("executable")))


def explore(program: Path, number: int, first: int, cpu_limit: float) -> tuple[str | None, str, float]:
    """Runs some seeds. Returns the first failure, the results as JSON, and the CPU time."""
    result = OUT / f"results/{number}-{first}.json"
    seeds = f"--seeds={first}..{first + SEEDS_PER_RUN}"
    command = [*limited(program, cpu_limit), "explore", "--json", "--jobs=1", seeds]
    with result.open("w") as output:
        child = subprocess.Popen(command, env={"MUTANT": str(number)}, stdout=output, stderr=subprocess.DEVNULL)
    _, status, usage = os.wait4(child.pid, 0)
    text, failure = result.read_text(), None
    if status and text:
        failure = "seed {seed}: {expected}".format(**json.loads(text)["failures"][0])
    elif status:
        failure = f"seeds from {first}: hangs or runs out of memory"
    return failure, text, usage.ru_utime


def mean(results: str, cost: str) -> float:
    sizes: dict[str, int] = json.loads(results)["numbers"]["of"].get(cost, {}).get("sizes", {})
    return sum(int(size) * count for size, count in sizes.items()) / max(1, sum(sizes.values()))


def regression(original: list[str], mutated: list[str]) -> str | None:
    """Returns a cost that the mutant raises in more runs than chance explains, by a sign test."""
    for cost in COSTS:
        pairs = [(mean(before, cost), mean(after, cost)) for before, after in zip(original, mutated, strict=True)]
        changed, worse = sum(a != b for a, b in pairs), sum(a < b for a, b in pairs)
        chance = sum(math.comb(changed, k) for k in range(worse, changed + 1)) / 2**changed
        if chance < SIGNIFICANCE:
            before, after = (sum(side) for side in zip(*pairs, strict=True))
            return f"{cost}: higher in {worse} of {changed} runs, {after / max(before, 1) - 1:+.1%}"
    return None


def missed_by_seeds(program: Path, mutants: list[Mutant], seeds: int, jobs: int) -> list[Mutant]:
    """Prints what the seeds make of each mutant, and returns those that fail no check."""
    runs = range(0, seeds, SEEDS_PER_RUN)
    with ThreadPoolExecutor(jobs) as pool:
        original = list(pool.map(lambda first: explore(program, 0, first, 3600), runs))
        if failures := [failure for failure, _, _ in original if failure]:
            sys.exit(f"error: the simulator fails without a mutant: {failures}")

        def judge(mutant: Mutant) -> tuple[str, str]:
            mutated = []
            for first, (_, _, cpu) in zip(runs, original, strict=True):
                failure, results, _ = explore(program, mutant.number, first, 10 + SLOWDOWN_LIMIT * cpu)
                if failure:
                    return "caught", f" ({failure})"
                mutated.append(results)
            expected = [results for _, results, _ in original]
            if cost := regression(expected, mutated):
                return "worse", f" ({cost})"
            changed = sum(before != after for before, after in zip(expected, mutated, strict=True))
            return ("survived", f" (changes {changed} of {len(runs)} runs)") if changed else ("no effect", "")

        totals: Counter[str] = Counter()
        missed = []
        for mutant, (verdict, detail) in zip(mutants, pool.map(judge, mutants), strict=True):
            totals[verdict] += 1
            print(f"{totals.total():2}/{len(mutants)} {verdict:9} {mutant.number:8} {mutant.name}{detail}", flush=True)
            if verdict != "caught":
                missed.append(mutant)
    print(", ".join(f"{totals[verdict]} {verdict}" for verdict in ("caught", "worse", "survived", "no effect")))
    return missed


def report_unit_tests(mutants: list[Mutant], seconds: float, jobs: int) -> None:
    """Prints which mutants fail a unit test."""
    tests = UnitTests(build_tests("serf-test-core", "core"), TREE / "core/tests/unit", jobs)
    caught = 0
    with ThreadPoolExecutor(jobs) as pool:
        failures = pool.map(lambda mutant: tests.first_failure(mutant.number, seconds), mutants)
        for mutant, failure in zip(mutants, failures, strict=True):
            caught += bool(failure)
            verdict, detail = ("fail", f" ({failure})") if failure else ("pass", "")
            print(f"unit tests {verdict} {mutant.number:8} {mutant.name}{detail}", flush=True)
    print(f"{caught} of {len(mutants)} fail a unit test")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=60, help="viable mutants to test (default: 60)")
    parser.add_argument("--files", nargs="+", default=PROTOCOL, help="globs below core/src (default: the protocol)")
    parser.add_argument("--sample", type=int, default=0, help="selects another random sample")
    parser.add_argument("--seeds", type=int, default=200, help="seeds for each mutant (default: 200)")
    parser.add_argument("--test-seconds", type=float, default=math.inf, help="CPU time of each mutant's unit tests")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="mutants to test at once")
    parser.add_argument("--only", type=int, nargs="*", help="test only the mutants with these numbers")
    args = parser.parse_args()

    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    (OUT / "results").mkdir(parents=True, exist_ok=True)
    mutants = viable(shuffled_mutants(args.files, args.sample, 2 * args.count))[: args.count]
    print(f"building {len(mutants)} viable mutants", flush=True)
    chosen = [mutant for mutant in mutants if args.only is None or mutant.number in args.only]
    if args.seeds and chosen:
        chosen = missed_by_seeds(build(mutants), chosen, args.seeds, args.jobs)
    if chosen:
        report_unit_tests(chosen, args.test_seconds, args.jobs)


if __name__ == "__main__":
    main()
