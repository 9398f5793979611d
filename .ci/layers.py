#!/usr/bin/env python3
"""Holds the code to the layer tables of ARCHITECTURE.md.

A table follows the sentence "A folder of `DIRECTORY` imports only from those below it in this table." Its column `Folder` must
name every module of that directory, and a module may use only those in later rows. A name that is imported through a
re-export counts for the module that defines it. Tests and comments are not judged.

    .ci/layers.py [ROOT]
"""

import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

# The segments of a Rust path after `crate`.
ItemPath = tuple[str, ...]

RULE = re.compile(r"A folder of `([^`]+)` imports only from those below it in this table\.".replace(" ", r"\s+"))
COMMENT_OR_LITERAL = re.compile(
    r"""//[^\n]*|/\*.*?\*/|\bb?r(\#*)".*?"\1|"(?:\\.|[^"\\])*"|'(?:\\.[^']*|[^'\\])'""", re.DOTALL
)
TEST_ITEM = re.compile(r"#\[cfg\(test\)\]")
USE = re.compile(r"\buse\s+([^;<]+);")
INLINE_PATH = re.compile(r"(?<![\w:])(?:crate|super)(?:::\w+)+")
ROOT_FILES = ("lib", "main", "mod")


def end_of_item(code: str, start: int) -> int:
    """Returns the position after the item, field or statement that begins at `start`."""
    depth = 0
    for position in range(start, len(code)):
        character = code[position]
        depth += (character in "([{") - (character in ")]}")
        if depth < 0:
            return position
        if depth == 0 and character in ";}":
            return position + 1
    return len(code)


@cache
def product_code(file: Path) -> str:
    """Returns a file without its comments, literals and tests."""
    code = COMMENT_OR_LITERAL.sub("", file.read_text(encoding="utf-8"))
    while test := TEST_ITEM.search(code):
        code = code[: test.start()] + code[end_of_item(code, test.end()) :]
    return code


def expand(tree: str) -> Iterator[tuple[list[str], str]]:
    """Yields each path of a `use` declaration, with the name that it binds."""
    path: list[str] = []
    prefixes = [0]
    alias = None
    tokens = iter(re.findall(r"\w+|[{},*]", tree) + [","])
    for token in tokens:
        if token == "{":
            prefixes.append(len(path))
        elif token == "as":
            alias = next(tokens)
        elif token in ",}":
            if len(path) > prefixes[-1]:
                whole = path[:-1] if path[-1] == "self" else path[:]
                yield whole, alias or whole[-1]
            if token == "}":
                prefixes.pop()
            del path[prefixes[-1] :]
            alias = None
        else:
            path.append(token)


class Crate:
    """The modules below one `src` directory."""

    def __init__(self, source: Path) -> None:
        self.files: dict[ItemPath, Path] = {}
        for file in sorted(source.rglob("*.rs")):
            module = file.relative_to(source).with_suffix("").parts
            if module != ("main",) and "tests" not in module:
                self.files[module[:-1] if module[-1] in ROOT_FILES else module] = file
        for module in list(self.files):
            if module and not self.is_declared(module):
                del self.files[module]

    def is_declared(self, module: ItemPath) -> bool:
        """Returns false for a module that only tests compile."""
        parent = self.files.get(module[:-1])
        return parent is None or re.search(rf"\bmod {module[-1]}\b", product_code(parent)) is not None

    def absolute(self, path: list[str], module: ItemPath) -> ItemPath | None:
        """Returns what `path` means in `module`, or None if it belongs to another crate."""
        if path[0] == "crate":
            return tuple(path[1:])
        if path[0] == "self":
            return (*module, *path[1:])
        if path[0] == "super":
            levels = path.count("super")
            return (*module[:-levels], *path[levels:])
        return (*module, *path) if (*module, path[0]) in self.files else None

    def imports(self, module: ItemPath) -> Iterator[tuple[ItemPath, str]]:
        for declaration in USE.findall(product_code(self.files[module])):
            for path, name in expand(declaration):
                if found := self.absolute(path, module):
                    yield found, name

    def references(self, module: ItemPath) -> Iterator[ItemPath]:
        yield from (path for path, _ in self.imports(module))
        for text in INLINE_PATH.findall(USE.sub("", product_code(self.files[module]))):
            if found := self.absolute(text.split("::"), module):
                yield found

    def owner(self, path: ItemPath, directory: ItemPath) -> str | None:
        """Returns the module of `directory` that `path` leads to, following the re-exports of the modules above it."""
        for depth, name in enumerate(path):
            if path[: depth + 1] not in self.files:
                for target, bound in self.imports(path[:depth]):
                    if bound == name:
                        return self.owner((*target, *path[depth + 1 :]), directory)
                return None
            if depth == len(directory):
                return name
            if name != directory[depth]:
                return None
        return None


def rows_of(text: str) -> dict[str, int]:
    """Returns the row of each name in the column `Folder` of the first table in `text`."""
    table = re.search(r"(?:^\|.*\n)+", text, re.MULTILINE)
    cells = [[cell.strip() for cell in line.split("|")] for line in (table[0] if table else "").splitlines()]
    if not cells or "Folder" not in cells[0]:
        sys.exit("ARCHITECTURE.md: a rule about imports is not followed by a table with a column `Folder`")
    column = cells[0].index("Folder")
    return {
        name.removesuffix(".rs"): number
        for number, row in enumerate(cells[2:])
        for name in re.findall(r"`([^`]+)`", row[column])
    }


def violations(root: Path, directory: str, rows: dict[str, int]) -> Iterator[str]:
    source, _, inner = directory.partition("/src")
    crate = Crate(root / source / "src")
    prefix = tuple(inner.split("/")[1:])
    depth = len(prefix)
    inside = [module for module in crate.files if module[:depth] == prefix and len(module) > depth]
    names = {module[depth] for module in inside}
    for name in sorted(names - rows.keys()):
        yield f"{directory}: the table lacks `{name}`"
    for name in sorted(rows.keys() - names):
        yield f"{directory}: the table lists `{name}`, which does not exist"
    for module in inside:
        user = module[depth]
        for path in sorted(set(crate.references(module))):
            used = crate.owner(path, prefix)
            if used != user and used in rows and user in rows and rows[used] <= rows[user]:
                file = crate.files[module].relative_to(root)
                yield f"{file}: uses {'::'.join(path)}, but `{used}` is not below `{user}`"


def main() -> None:
    root = Path(sys.argv[1]) if len(sys.argv) > 1 else Path(__file__).resolve().parent.parent
    page = (root / "ARCHITECTURE.md").read_text(encoding="utf-8")
    tables = {rule[1]: rows_of(page[rule.end() :]) for rule in RULE.finditer(page)}
    if not tables:
        sys.exit("ARCHITECTURE.md has no layer table")
    found = [line for directory, rows in tables.items() for line in violations(root, directory, rows)]
    if found:
        sys.exit("\n".join([*found, "Move the code, or change the table in ARCHITECTURE.md."]))
    print(f"the layers of {', '.join(tables)} hold")


if __name__ == "__main__":
    main()
