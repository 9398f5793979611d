#!/usr/bin/env python3
"""Counts the instructions of an agent that sends and receives events, and lists its members.

    agent/benches/instructions.py old/serf new/serf

Each program runs under cachegrind for twelve seconds, beside a second agent. The count includes its start and its
leave, but not the kernel. It varies by about one percent. Needs valgrind, and the addresses 127.0.0.91 and 127.0.0.92.
"""

import argparse
import subprocess
import tempfile
import time
from pathlib import Path

MEASURED, PEER = "127.0.0.91", "127.0.0.92"
ROUNDS = 300
ROUND_SECONDS = 0.04
START_SECONDS = 60


def start(command: list[str], host: str) -> subprocess.Popen[bytes]:
    options = ["-node", host, "-bind", host, "-rpc-addr", f"{host}:7373", "-log-level", "warn"]
    return subprocess.Popen([*command, "agent", *options], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def ask(program: str, host: str, command: str, *arguments: str) -> None:
    subprocess.run([program, command, "-rpc-addr", f"{host}:7373", *arguments], capture_output=True, check=True)


def await_start(program: str, host: str) -> None:
    deadline = time.monotonic() + START_SECONDS
    while True:
        try:
            return ask(program, host, "members")
        except subprocess.CalledProcessError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.3)


def load(program: str) -> None:
    """Sends the rounds at a fixed pace, so that a slow machine adds no idle work."""
    began = time.monotonic()
    for number in range(ROUNDS):
        time.sleep(max(0, began + number * ROUND_SECONDS - time.monotonic()))
        for host in (MEASURED, PEER):
            ask(program, host, "event", "-coalesce=false", "deploy", str(number))
        ask(program, MEASURED, "members")


def count(program: str, output: Path) -> int:
    cachegrind = ["valgrind", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={output}"]
    measured, peer = start([*cachegrind, program], MEASURED), start([program], PEER)
    try:
        for host in (MEASURED, PEER):
            await_start(program, host)
        ask(program, PEER, "join", MEASURED)
        load(program)
        ask(program, MEASURED, "leave")
        measured.wait(START_SECONDS)
    finally:
        for agent in (measured, peer):
            agent.kill()
            agent.wait()
    return int(output.read_text(errors="replace").rpartition("summary:")[2])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="+")
    with tempfile.TemporaryDirectory() as directory:
        for program in parser.parse_args().programs:
            print(f"{count(program, Path(directory, 'counts')):,} instructions  {program}", flush=True)


if __name__ == "__main__":
    main()
