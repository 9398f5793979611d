#!/usr/bin/env python3
"""Measures what a program pays for a membership library: its crates, a clean build, and its size.

    tests/standalone/adoption/cost.py                  # all programs; about ten CPU-minutes
    tests/standalone/adoption/cost.py readme foca      # some of them

Each program joins a cluster and prints its changes. Ours is the README's, with the manifest that the README prints:

    readme     as the working tree prints it
    plain      the same without its profile, like the manifests of the other programs

It needs `strip`. Cargo's timings stay in target/adoption/PROGRAM/target/cargo-timings.
"""

import argparse
import os
import re
import resource
import shutil
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
OUT = ROOT / "target/adoption"
OURS = ["readme", "plain"]
OTHERS = ["foca", "chitchat", "memberlist"]

# Cargo builds a dependency by path incrementally, unlike one from git or a registry.
ENVIRONMENT = os.environ | {"CARGO_INCREMENTAL": "0", "RUSTC_WRAPPER": ""}


def run(*command: str | Path, cwd: Path) -> str:
    return subprocess.run(command, cwd=cwd, env=ENVIRONMENT, check=True, stdout=subprocess.PIPE, text=True).stdout


def write_ours(project: Path, with_profile: bool) -> None:
    """Makes a project of the embedding program in the README."""
    section = (ROOT / "README.md").read_text().partition("## Embed it")[2]
    manifest, program = re.findall(r"^```(?:toml|rust)\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)[:2]
    manifest = re.sub(r'git = "[^"]*"', f'path = "{ROOT / "runtime-tokio"}"', manifest)
    if not with_profile:
        manifest = manifest.partition("[profile")[0]
    (project / "src").mkdir(parents=True)
    (project / "src/main.rs").write_text(program)
    (project / "Cargo.toml").write_text(f'[package]\nname = "member"\nedition = "2024"\n[workspace]\n{manifest}')
    shutil.copy(ROOT / "Cargo.lock", project)


def prepare(name: str) -> Path:
    """Returns a new project for a program, with its dependencies downloaded."""
    project = OUT / name
    shutil.rmtree(project, ignore_errors=True)
    if name in OTHERS:
        shutil.copytree(HERE / name, project, ignore=shutil.ignore_patterns("target"))
    else:
        write_ours(project, with_profile=name != "plain")
    run("cargo", "fetch", "-q", "--target", run("rustc", "--print", "host-tuple", cwd=project).strip(), cwd=project)
    return project


def count_crates(project: Path) -> int:
    """Returns the number of crates that a build compiles, without the program."""
    lines = run("cargo", "tree", "--edges", "normal,build", "--prefix", "none", cwd=project).splitlines()
    return len({tuple(line.split()[:2]) for line in lines}) - 1


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(name: str, is_release: bool) -> str:
    """Builds a program, and returns its row of the table."""
    project = prepare(name)
    profile, folder = ("release", "release") if is_release else ("dev", "debug")
    before = cpu_seconds()
    run("cargo", "build", "-q", "--offline", "--timings", "--profile", profile, "--target-dir", "target", cwd=project)
    seconds = cpu_seconds() - before
    program, stripped = project / "target" / folder / "member", project / "stripped"
    run("strip", "-o", stripped, program, cwd=project)
    sizes = " | ".join(f"{file.stat().st_size / 1e6:.1f} MB" for file in (program, stripped))
    return f"| {name} | {count_crates(project)} | {seconds:.0f} s | {sizes} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("programs", nargs="*", help=f"of {', '.join(OURS + OTHERS)} [default: all]")
    parser.add_argument("--release", action="store_true", help="use Cargo's profile `release` instead of `dev`")
    options = parser.parse_args()
    if unknown := [name for name in options.programs if name not in OURS + OTHERS]:
        parser.error(f"there is no program {unknown[0]}; expected one of {', '.join(OURS + OTHERS)}")
    print(run("rustc", "--version", cwd=ROOT))
    print("| Program | Crates | CPU time of a clean build | Size | Stripped |\n|---|---:|---:|---:|---:|", flush=True)
    for name in options.programs or OURS + OTHERS:
        print(measure(name, options.release), flush=True)


if __name__ == "__main__":
    main()
