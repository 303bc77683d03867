#!/usr/bin/env python3
"""book.py MDBOOK OUT: builds the pages of docs/SUMMARY.md into a book, and checks its links and anchors.

The pages link to source files, which mdBook does not render. So the book gets the layout of the repository, with a plain
HTML view of each file or folder that a page links to. It then needs neither the checkout nor a network.
"""

import html
import os
import re
import shutil
import subprocess
import sys
import tempfile
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parents[1]
SUMMARY = ROOT / 'docs/SUMMARY.md'
# The path in a Markdown link without a scheme.
LOCAL_LINK = re.compile(r'(?<=\]\()[^):#\s]+(?=[)#])')
CODE_BLOCK = re.compile(r'(```.*?```)', re.DOTALL)


def resolve_link(page, link):
    target = (page.parent / link).resolve()
    if not target.exists():
        sys.exit(f'{page.relative_to(ROOT)}: the link to {link} is dead')
    return target


def stage_file(stage, path, content):
    staged = stage / path.relative_to(ROOT)
    staged.parent.mkdir(parents=True, exist_ok=True)
    staged.write_bytes(content)


def stage_source_view(stage, source):
    """Stages a view of a file, or of a folder and all below it. Returns the path to link to."""
    if source.is_dir():
        views = {entry.name: stage_source_view(stage, entry) for entry in sorted(source.iterdir())}
        body = '\n'.join(f'<a href="{view.relative_to(source.parent)}">{name}</a>' for name, view in views.items())
    else:
        body = html.escape(source.read_text(errors='replace'))
    title = source.relative_to(ROOT)
    view = source.with_name(f'{source.name}.source.html')
    stage_file(stage, view, f'<!DOCTYPE html><meta charset="utf-8"><title>{title}</title><h1>{title}</h1><pre>{body}</pre>'.encode())
    return view


def stage_page(stage, page):
    def redirect_link(link):
        target = resolve_link(page, link[0])
        if target == SUMMARY:
            target = ROOT / 'toc.html'
        elif target.suffix in ('.png', '.html') and target.is_relative_to(ROOT / 'docs'):
            stage_file(stage, target, target.read_bytes())
        elif target.suffix != '.md':
            target = stage_source_view(stage, target)
        return os.path.relpath(target, page.parent)

    parts = CODE_BLOCK.split(page.read_text())
    parts[::2] = [LOCAL_LINK.sub(redirect_link, prose) for prose in parts[::2]]
    stage_file(stage, page, ''.join(parts).encode())


def stage_book(folder):
    def stage_chapter(link):
        page = resolve_link(SUMMARY, link[0])
        stage_page(folder / 'src', page)
        return str(page.relative_to(ROOT))

    (folder / 'src/SUMMARY.md').write_text(LOCAL_LINK.sub(stage_chapter, SUMMARY.read_text()))
    for name in 'book.toml', 'book.css':
        shutil.copy(ROOT / 'docs' / name, folder)


class RenderedPage(HTMLParser):
    """The anchors and links of an HTML file."""

    def __init__(self, path):
        super().__init__()
        self.anchors, self.links = set(), []
        self.feed(path.read_text())

    def handle_starttag(self, tag, attrs):
        for name, value in attrs:
            if name == 'id':
                self.anchors.add(value)
            elif name in ('href', 'src'):
                self.links.append(value)


def find_dead_links(book):
    pages = {path: RenderedPage(path) for path in book.rglob('*.html')}
    for path, page in pages.items():
        for link in page.links:
            url = urlsplit(link)
            if url.scheme:
                continue
            target = (path.parent / unquote(url.path)).resolve() if url.path else path
            lacks_anchor = url.fragment and target in pages and unquote(url.fragment) not in pages[target].anchors
            if lacks_anchor or not target.exists():
                yield f'{path.relative_to(book)}: the link to {link} is dead'


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    mdbook, book = sys.argv[1], Path(sys.argv[2]).resolve()
    with tempfile.TemporaryDirectory() as folder:
        stage_book(Path(folder))
        subprocess.run([mdbook, 'build', '--dest-dir', book, folder], check=True)
    if dead := list(find_dead_links(book)):
        sys.exit('\n'.join(dead))
    print(f'open {book}/index.html')


if __name__ == '__main__':
    main()
