"""Reads the examples of a page of the manual, and compares them with real output.

An example is a `console` block: commands after `$ `, each followed by its output. One line `...` stands for omitted lines. A command
must succeed, unless the next one is `echo $?`. Comments on the lines directly before a block direct the test:

    <!-- run: COMMAND -->     a step that the page describes in prose
    <!-- until: COMMAND -->   repeated until it succeeds
    <!-- varies: REGEX -->    further text of this block that differs between runs
    <!-- file: PATH -->       the block, of any language, is saved as this file
    <!-- recorded: WHERE -->  the block is not run, because it needs more than `muster dev`
"""

import re
from dataclasses import dataclass
from pathlib import Path

BLOCK = re.compile(r"^((?:<!-- [^\n]* -->\n)*)```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
DIRECTIVES = {"run", "until", "varies", "file", "recorded"}
OMISSION = "..."

# Text that differs between two runs of any example.
VARYING = [
    r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|\+00:00)?",
    r"\b[0-9a-f]{16,}\b",
    r"\bnode-[123]\b",
]


@dataclass
class Example:
    command: str
    output: list[str]

    def shorten(self, printed: list[str]) -> list[str]:
        """Omits the lines that the page omits."""
        marks = [number for number, line in enumerate(self.output) if line.strip() == OMISSION]
        if not marks or len(printed) < len(self.output):
            return printed
        after = len(self.output) - marks[0] - 1
        return [*printed[: marks[0]], self.output[marks[0]], *printed[len(printed) - after :]]

    def masked(self, varying: list[str]) -> list[str]:
        """Returns the output without the text that varies, and without the padding of columns, which depends on it."""
        pattern = re.compile("|".join(VARYING + varying))
        return [" ".join(pattern.sub("*", line).split()) for line in self.output]

    def __str__(self) -> str:
        return "\n".join([f"$ {self.command}", *self.output, ""])


@dataclass
class Block:
    directives: list[tuple[str, str]]
    language: str
    text: str
    span: tuple[int, int]

    def values(self, directive: str) -> list[str]:
        return [value for name, value in self.directives if name == directive]

    def examples(self) -> list[Example]:
        """Returns the examples that the test runs."""
        if self.language != "console" or self.values("recorded"):
            return []
        examples: list[Example] = []
        for line in self.text.splitlines():
            if line.startswith("$ "):
                examples.append(Example(line[2:], []))
            elif examples[-1].command.endswith(("\\", "|")):
                examples[-1].command += f"\n{line}"
            else:
                examples[-1].output.append(line)
        return examples


class Page:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.text = path.read_text(encoding="utf-8")
        self.blocks = [
            Block(re.findall(r"<!-- (\w+): (.*) -->", found[1]), found[2], found[3], found.span(3))
            for found in BLOCK.finditer(self.text)
        ]
        if unknown := {name for block in self.blocks for name, _ in block.directives} - DIRECTIVES:
            raise ValueError(f"{path}: unknown directives: {unknown}")

    def save(self) -> None:
        """Writes the page with the present text of its blocks."""
        text = self.text
        for block in reversed(self.blocks):
            text = text[: block.span[0]] + block.text + text[block.span[1] :]
        self.path.write_text(text, encoding="utf-8")
