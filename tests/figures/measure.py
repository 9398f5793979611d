#!/usr/bin/env python3
"""Measures the published figures, by running the commands that the manual prints above its tables.

    tests/figures/measure.py                       # everything: about two hours and 4 GiB, on an idle machine
    tests/figures/measure.py crash-detection       # one section; --list names them
    tests/figures/measure.py --tiny --programs target/debug    # only shows that the commands work

Each section gets a file in the output directory, with its commands, their output, the machine and the CPU time that
other processes took meanwhile. A section that measures real time fails on a busy machine. Needs Linux, user namespaces,
iproute2, nftables, valgrind and HashiCorp's serf.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "agents"))
from testbed.hosts import run

ROOT = Path(__file__).resolve().parents[2]

# The pages, each with the prefix of its sections' names.
PAGES = {"docs/reference/figures.md": "", "docs/internals/benchmarks.md": "internals-"}
HEADING_OR_BLOCK = re.compile(r"^##+ ([^\n]+)|^```sh\n(.*?)^```$", re.MULTILINE | re.DOTALL)

# The simulated hosts that several sections use.
HOSTS = 'hosts={ bytes_per_second=12500000, per_input="100us", per_kilobyte="100us" }'

# Other processes may use this share of one processor during a measurement.
MAX_OTHER_LOAD = 0.15

# These sections report only simulated results, or counts of bytes or instructions. They may share the machine.
UNTIMED = {
    "convergence",
    "broadcast-under-load",
    "healing-over-a-slow-link",
    "a-flood",
    "after-a-brief-fault",
    "with-half-of-a-link-to-spare",
    "overload",
    "each-ailment",
    "the-worst-cases",
    "crash-detection",
    "false-failures",
    "estimates-of-false-failures",
    "fresh-seeds",
    "internals-the-core",
    "internals-lifeguard",
}

# A flag in /proc/PID/stat. Kernel threads also carry the packets of the measurement.
KERNEL_THREAD = 0x200000

# What `--tiny` replaces in the commands, in this order.
TINY = {
    r"(tests/agents/fidelity/run.py .*) >": r"\1 --nodes=4 --scenarios idle --seeds=1 >",
    r"(benches/figures.py .*)": r"\1 --size 3 --minutes 0.02 --rounds 1 --packets 100",
    r'--nodes ([\d,]+|"\$\w+")': "--nodes 12",
    r"--seeds \d+(?=\s)": "--seeds 1",
    r"--seeds \d+\.\.\d+": "--seeds 0..1",
    r"--tries \d+": "--tries 2",
    r"--rates [\d,]+": "--rates 20",
    r"--effort [\d.]+": "--effort 0.05",
    r"--concurrent \S+ --stops \S+": "--concurrent 1 --stops 2048ms",
    r"lasts=\d+h": "lasts=20m",
    r"docs/images/": "target/",
}


def sections() -> dict[str, str]:
    """Returns the commands of each section that has any."""
    found: dict[str, str] = {}
    for page, prefix in PAGES.items():
        name = None
        for heading, commands in HEADING_OR_BLOCK.findall((ROOT / page).read_text()):
            if heading:
                name = prefix + re.sub(r"\W+", "-", heading.lower().replace("'", ""))
            elif name:
                found[name] = found.get(name, "") + commands
    return found


def other_cpu_seconds() -> float:
    """Returns the CPU time of all other programs, and of their children that have ended.

    The machine's total would not do: agents that end with their namespace count for no parent.
    """
    ticks = 0
    for file in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = file.read_text().rpartition(")")[2].split()
        except (FileNotFoundError, ProcessLookupError):
            continue
        flags, times = int(fields[6]), fields[11:15]
        if int(file.parent.name) != os.getpid() and not flags & KERNEL_THREAD:
            ticks += sum(map(int, times))
    return ticks / os.sysconf("SC_CLK_TCK")


def conditions(programs: Path) -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    processor = model[1] if model else os.uname().machine
    return f"{run(programs / 'serf-sim', '--version').strip()} in {programs}, on {os.cpu_count()} x {processor}"


def measure(name: str, commands: str, options: argparse.Namespace) -> bool:
    """Runs one section, and returns whether it succeeded."""
    if options.tiny:
        for pattern, replacement in TINY.items():
            commands = re.sub(pattern, replacement, commands)
    environment = os.environ | {
        "PATH": f"{options.programs}:{os.environ['PATH']}",
        "serf": str(options.programs / "serf"),
        "hosts": HOSTS,
        "hashicorp": str(options.hashicorp),
    }
    # The commands see the checkout's folders, but their scratch files stay out of it.
    directory = options.out / name
    directory.mkdir(parents=True, exist_ok=True)
    for entry in ROOT.glob("[!.]*"):
        if entry.is_dir() and not (directory / entry.name).is_symlink():
            (directory / entry.name).symlink_to(entry)

    file = options.out / f"{name}.txt"
    with file.open("w") as log:
        print(conditions(options.programs), file=log, flush=True)
        began, others_before = time.monotonic(), other_cpu_seconds()
        shell = ["bash", "-euxo", "pipefail", "-c", commands]
        status = subprocess.call(shell, cwd=directory, env=environment, stdout=log, stderr=log)
        seconds = time.monotonic() - began
        load = max(0, other_cpu_seconds() - others_before) / seconds
        problem = None
        if status != 0:
            problem = f"FAILED with status {status}"
        elif load > MAX_OTHER_LOAD and name not in UNTIMED and not options.tiny:
            problem = "FAILED, because the machine was busy"
        summary = f"{problem or 'ok'}; {seconds:.0f} s, while other processes took {load:.0%} of a processor"
        print(summary, file=log)
    print(f"{file.relative_to(ROOT)}: {summary}", flush=True)
    return problem is None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    add = parser.add_argument
    add("sections", nargs="*", help="[default: all]")
    add("--list", action="store_true", help="print the names of the sections")
    add("--tiny", action="store_true", help="use tiny clusters, and skip the sections that compile a benchmark")
    add("--programs", type=Path, metavar="DIR", help="has serf and serf-sim [default: a new static build]")
    add("--hashicorp", type=os.path.abspath, default="/usr/bin/serf", metavar="FILE", help="[default: %(default)s]")
    options = parser.parse_args()
    known = sections()
    if options.list:
        print("\n".join(known))
        return 0
    if unknown := [name for name in options.sections if name not in known]:
        parser.error(f"there is no section {unknown[0]}; --list names them")
    if not options.programs:
        run(ROOT / "packaging/static")
        options.programs = ROOT / "target/static"
    options.programs = options.programs.resolve()
    if not shutil.which(options.programs / "serf-sim"):
        parser.error(f"{options.programs} has no serf-sim")
    options.out = ROOT / "target" / ("figures-tiny" if options.tiny else "figures")

    results = []
    for name in options.sections or known:
        if options.tiny and re.search(r"cargo |adoption/cost\.py", known[name]):
            print(f"{name}: skipped, because it compiles a benchmark")
        else:
            results.append(measure(name, known[name], options))
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
