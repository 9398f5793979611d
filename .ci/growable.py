#!/usr/bin/env python3
"""Requires that new public types can grow: growable.py RELEASED CURRENT CRATE...

The two directories have rustdoc's JSON for each crate. This is clippy's `exhaustive_enums` and `exhaustive_structs`,
for the types that the release lacks. A type that is complete by nature allows that lint, with a reason.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Item = dict[str, Any]


class Api:
    """The public interface of one crate."""

    def __init__(self, file: Path) -> None:
        description = json.loads(file.read_text())
        self.index: dict[int, Item] = {item["id"]: item for item in description["index"].values()}
        self.exports = list(self.walk(self.index[description["root"]], file.stem))

    def walk(self, module: Item, path: str) -> Iterator[tuple[str, Item]]:
        """Yields the crate's own items under each path by which a user can import them."""
        for number in module["inner"]["module"]["items"]:
            item = self.index[number]
            if item["visibility"] != "public":
                continue
            name = f"{path}::{item['name']}"
            if reexport := item["inner"].get("use"):
                if reexport["id"] not in self.index:
                    continue
                item = self.index[reexport["id"]]
                name = path if reexport["is_glob"] else f"{path}::{reexport['name']}"
            if "module" in item["inner"]:
                yield from self.walk(item, name)
            else:
                yield name, item

    def is_exhaustive(self, item: Item) -> bool:
        if "non_exhaustive" in item["attrs"]:
            return False
        if "struct" not in item["inner"]:
            return "enum" in item["inner"]
        kind = item["inner"]["struct"]["kind"]
        if kind == "unit":
            return True
        fields = kind["tuple"] if "tuple" in kind else kind["plain"]["fields"]
        return all(self.index[field]["visibility"] == "public" for field in fields)


def frozen_types(released: Path, current: Path) -> dict[str, Item]:
    """Returns the new types to which nothing could be added, by path."""
    api = Api(current)
    released_paths = {path for path, _ in Api(released).exports} if released.exists() else set()
    released_items = {item["id"] for path, item in api.exports if path in released_paths}
    return {
        path: item
        for path, item in api.exports
        if item["id"] not in released_items
        and api.is_exhaustive(item)
        and "clippy::exhaustive_" not in str(item["attrs"])
    }


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    released, current, *crates = sys.argv[1:]
    found: dict[str, Item] = {}
    for crate in crates:
        found |= frozen_types(Path(released, f"{crate}.json"), Path(current, f"{crate}.json"))
    for path, item in found.items():
        print(f"{item['span']['filename']}:{item['span']['begin'][0]}: {path} could never grow")
    if found:
        sys.exit("error: add #[non_exhaustive] or a private field, or put the type behind the feature `internal`")
    print(f"the new public types of {len(crates)} crates can grow")


if __name__ == "__main__":
    main()
