#!/usr/bin/env python3
"""Compiles the Rust programs in Markdown pages, outside the workspace: manual.py PAGE...

A `toml` block with dependencies starts a package, and the `rust` blocks below it are its files. A block whose first
line is a comment such as `// src/lib.rs` gets that path. Blocks marked `rust,ignore` are skipped.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

TARGET = Path(__file__).resolve().parent.parent / "target"
BLOCK = re.compile(r"^```(\S*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
PROFILE = re.compile(r"^\[profile\..*\n(?:[^\[\n].*\n)*", re.MULTILINE)
PLACEHOLDER = re.compile(r'^([\w-]+) = \{ git = "https://example\.com/serf\.git"', re.MULTILINE)


def packages(page: Path) -> Iterator[dict[str, str]]:
    """Yields the files of each package, by path."""
    files: dict[str, str] = {}
    for number, (language, code) in enumerate(BLOCK.findall(page.read_text())):
        if language == "toml" and "dependencies]" in code:
            if files:
                yield files
            files = {"Cargo.toml": code, "src/lib.rs": ""}
        elif language.startswith("rust") and "ignore" not in language:
            if not files:
                sys.exit(f"error: {page} has a Rust program without a toml block of dependencies above it")
            named = re.match(r"// (\S+\.rs)\n", code)
            folder = "src/bin" if "fn main(" in code else "tests"
            files[named[1] if named else f"{folder}/block_{number}.rs"] = code
    if files:
        yield files


def check(name: str, files: dict[str, str], crates: dict[str, str]) -> None:
    manifest = PLACEHOLDER.sub(lambda it: f'{it[1]} = {{ path = "{crates[it[1]]}"', files["Cargo.toml"])
    # A profile changes nothing that is checked here, but would make cargo check every dependency again.
    manifest = PROFILE.sub("", manifest)
    if "[package]" not in manifest:
        manifest = f'[package]\nname = "{name}"\nedition = "2024"\n{manifest}'
    folder = TARGET / "manual-programs" / name
    shutil.rmtree(folder, ignore_errors=True)
    for path, text in (files | {"Cargo.toml": f"{manifest}[workspace]\n"}).items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text)
    # The same versions and profile let cargo reuse what it has already checked.
    shutil.copy(TARGET.parent / "Cargo.lock", folder)
    environment = os.environ | {"CARGO_PROFILE_DEV_DEBUG": "false", "CARGO_TARGET_DIR": str(TARGET)}
    command = ["cargo", "check", "-q", "--all-targets", "--config", 'profile.dev.package."*".debug-assertions=false']
    for flags in [[], ["--all-features"]] if "[features]" in manifest else [[]]:
        if subprocess.call([*command, *flags], cwd=folder, env=environment):
            sys.exit(f"error: the programs in {folder} do not compile")


def main() -> None:
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version", "1"]))
    crates = {it["name"]: str(Path(it["manifest_path"]).parent) for it in metadata["packages"]}
    for page in sys.argv[1:]:
        for number, files in enumerate(packages(Path(page)), 1):
            check(re.sub(r"\W", "-", f"{page}-{number}".lower()), files, crates)
            print(f"{page}: package {number} compiles")


if __name__ == "__main__":
    main()
