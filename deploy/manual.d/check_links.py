"""Fails if a link, picture or anchor of a book leads nowhere, or a page loads from another host: check_links.py DIRECTORY"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    def __init__(self, file: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: set[tuple[str, str]] = set()
        self.feed(file.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src"):
                self.links.add((tag, value))


def problems(book: Path) -> Iterator[str]:
    pages = {file: Page(file) for file in sorted(book.rglob("*.html"))}
    for file, page in pages.items():
        for tag, link in sorted(page.links):
            where = f"{file.relative_to(book)}: {link}"
            url = urlsplit(link)
            if url.scheme or url.netloc:
                if tag != "a" and url.scheme != "data":
                    yield f"{where} is loaded from another host"
                continue
            target = (file.parent / unquote(url.path)).resolve() if url.path else file
            if not (target.is_relative_to(book) and target.is_file()):
                yield f"{where} is no file of the book"
            elif url.fragment and target in pages and unquote(url.fragment) not in pages[target].anchors:
                yield f"{where} names no heading of that page"


if __name__ == "__main__":
    sys.exit("\n".join(problems(Path(sys.argv[1]).resolve())) or 0)
