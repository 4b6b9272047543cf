"""Runs the examples of the manual, and compares their output with the pages. page.py describes the format.

Each page gets a new cluster, so a reader can follow it alone. With MUSTER_WRITE_DOCS=1, a page that differs gets the real output.
"""

import argparse
import difflib
import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import SimpleQueue

from page import Block, Example, Page
from terminal import ExampleError, Terminal, dev_cluster

# The number of a command is a log index, so it differs between runs.
COMMAND_NUMBER = re.compile(r"\b[Cc]ommand (\d+)")


class Reader:
    """Follows one page from top to bottom."""

    def __init__(self, terminal: Terminal) -> None:
        self.terminal = terminal
        self.numbers: dict[str, str] = {}  # of commands: on the page, and in this run
        self.differences: list[str] = []

    def follow(self, block: Block) -> None:
        """Runs a block, and gives it the real output."""
        for name, value in block.directives:
            if name == "run":
                self.terminal.run(value)
            elif name == "until":
                self.terminal.until(value)
            elif name == "file":
                (self.terminal.directory / value).write_text(block.text, encoding="utf-8")
        if examples := block.examples():
            may_fail = [example.command == "echo $?" for example in examples[1:]] + [False]
            results = [self.run(example, block.values("varies"), may_fail[number]) for number, example in enumerate(examples)]
            block.text = "".join(map(str, results))

    def run(self, shown: Example, varying: list[str], may_fail: bool) -> Example:
        command = re.sub(r"(muster commands \w+ )(\d+)", lambda found: found[1] + self.numbers.get(found[2], found[2]), shown.command)
        real = Example(command, shown.shorten(self.terminal.run(command, check=not may_fail)))
        for on_page, in_run in zip(COMMAND_NUMBER.findall(str(shown)), COMMAND_NUMBER.findall(str(real)), strict=False):
            self.numbers.setdefault(on_page, in_run)
        varying = varying + [rf"\b{number}\b" for pair in self.numbers.items() for number in pair]
        if difference := list(difflib.unified_diff(shown.masked(varying), real.masked(varying), "page", "program", lineterm="")):
            self.differences += [f"$ {shown.command}", *difference]
        return real


def check(page: Page, program: Path, free_ports: SimpleQueue[int]) -> bool:
    base_port = free_ports.get()
    try:
        with dev_cluster(program, base_port) as terminal:
            reader = Reader(terminal)
            for block in page.blocks:
                reader.follow(block)
    except ExampleError as error:
        print(f"{page.path}: FAILED\n{error}")
        return False
    finally:
        free_ports.put(base_port)
    if not reader.differences:
        print(f"{page.path}: ok")
    elif "MUSTER_WRITE_DOCS" in os.environ:
        page.save()
        print(f"{page.path}: rewritten")
    else:
        print("\n".join([f"{page.path}: out of date; run this test with MUSTER_WRITE_DOCS=1, and review the diff", *reader.differences]))
        return False
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("pages", type=Path, nargs="*", help="default: the README, docs/guide and docs/operations")
    parser.add_argument("--base-port", type=int, action="append", required=True, help="one for each page that runs at the same time")
    arguments = parser.parse_args()
    root = Path(__file__).resolve().parents[2]
    paths = arguments.pages or [root / "README.md", *root.glob("docs/guide/*.md"), *root.glob("docs/operations/*.md")]
    pages = [page for page in map(Page, sorted(paths)) if any(block.examples() for block in page.blocks)]
    if not pages:
        parser.error("the pages have no examples")
    pages.sort(key=lambda page: -len(page.text))  # so that no long page runs alone at the end
    free_ports: SimpleQueue[int] = SimpleQueue()
    for port in arguments.base_port:
        free_ports.put(port)
    with ThreadPoolExecutor(len(arguments.base_port)) as pool:
        passed = list(pool.map(lambda page: check(page, arguments.program.resolve(), free_ports), pages))
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
