#!/usr/bin/env python3
"""An mdBook preprocessor that adds the files of the repository which the manual links to.

The pages use relative links, so that they can be read in a checkout. Each link that leaves docs/ is pointed at a page
under repository/ that shows the file or directory. The book therefore works offline and matches its own version.
"""

import json
import os
import re
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"
# Code is matched too, so that text in it which looks like a link is left alone.
CODE_OR_LINK = re.compile(
    r"^ *```.*?^ *```|`[^`\n]*`|\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)", re.MULTILINE | re.DOTALL
)
LANGUAGES = {".rs": "rust", ".py": "python", ".sh": "bash", ".toml": "toml", ".json": "json", ".yml": "yaml"}

Chapter = dict[str, Any]


def page_of(source: Path) -> Path:
    """Returns the path in the book of a file or directory of the repository."""
    if source.is_relative_to(DOCS):
        return source.relative_to(DOCS)
    page = "repository" / source.relative_to(ROOT)
    if source.is_dir():
        return page / "index.md"
    return page if page.suffix == ".md" else page.with_name(f"{page.name}.md")


def markdown_of(source: Path) -> str:
    """Returns a page that shows a file, or the README and files of a directory."""
    title = f"# `{source.relative_to(ROOT)}`\n"
    if source.is_dir():
        readme = source / "README.md"
        files = sorted(it.name for it in source.iterdir() if it.is_file() and it != readme)
        listing = "".join(f"- [`{name}`]({name})\n" for name in files)
        return f"{readme.read_text() if readme.exists() else title}\n## Files\n\n{listing}"
    if source.suffix == ".md":
        return source.read_text()
    return f"{title}\n~~~~~~{LANGUAGES.get(source.suffix, 'text')}\n{source.read_text()}\n~~~~~~\n"


def redirect_links(text: str, source: Path, linked: list[Path]) -> str:
    """Rewrites the links in the text of `source` for the book, and appends new targets outside docs/ to `linked`."""
    directory = source if source.is_dir() else source.parent

    def redirect(match: re.Match[str]) -> str:
        if not match["path"]:
            return match[0]
        target = Path(os.path.normpath(directory / match["path"]))
        if not target.exists() or not target.is_relative_to(ROOT):
            sys.exit(f"error: {source.relative_to(ROOT)} links to {match['path']}, which is not in the repository")
        if not target.is_relative_to(DOCS) and target not in linked:
            linked.append(target)
        return f"]({os.path.relpath(page_of(target), page_of(source).parent)}{match['anchor'] or ''})"

    return CODE_OR_LINK.sub(redirect, text)


def chapters_in(items: list[Any]) -> list[Chapter]:
    chapters = [item["Chapter"] for item in items if isinstance(item, dict) and "Chapter" in item]
    return chapters + [nested for chapter in chapters for nested in chapters_in(chapter["sub_items"])]


def new_chapter(name: str, content: str, page: Path, sub_items: list[Any]) -> dict[str, Chapter]:
    chapter = {
        "name": name,
        "content": content,
        "path": str(page),
        "source_path": str(page),
        "sub_items": sub_items,
        "parent_names": [],
        # The numbers are not shown. Their length is the depth in the sidebar.
        "number": [0] if sub_items else [0, 0],
    }
    return {"Chapter": chapter}


def add_linked_files(items: list[Any]) -> None:
    linked: list[Path] = []
    listed = set()
    for chapter in chapters_in(items):
        source = Path(os.path.normpath(DOCS / chapter["path"]))
        listed.add(source)
        chapter["content"] = redirect_links(chapter["content"], source, linked)
        chapter["path"] = chapter["source_path"] = str(page_of(source))
    for page in sorted(set(DOCS.rglob("*.md")) - listed - {DOCS / "SUMMARY.md"}):
        sys.exit(f"error: docs/SUMMARY.md does not list {page.relative_to(DOCS)}")

    contents = {}
    # The list grows during the loop, because these pages have links too.
    for source in linked:
        if source in listed:
            continue
        contents[source] = markdown_of(source)
        if source.is_dir() or source.suffix == ".md":
            contents[source] = redirect_links(contents[source], source, linked)
    files = [new_chapter(str(it.relative_to(ROOT)), contents[it], page_of(it), []) for it in sorted(contents)]
    introduction = "# Linked files\n\nThese are the files of the repository that the manual links to.\n"
    items.append(new_chapter("Linked files", introduction, Path("repository/files.md"), files))


def main() -> None:
    # mdBook first asks whether the renderer is supported.
    if sys.argv[1:2] == ["supports"]:
        return
    _context, book = json.load(sys.stdin)
    add_linked_files(book["items"])
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
