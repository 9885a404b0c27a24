# SPDX-License-Identifier: Apache-2.0
"""The shapes in which the pages show figures. report_tables.py fills them, and report_pages.py writes them."""

from collections.abc import Callable

from report_data import Figure


class Text:
    """Words in which a figure, multiplied by `scale`, takes the place of each {}."""

    def __init__(self, pattern: str, *figures: Figure, scale: float = 1) -> None:
        self.pattern = pattern
        self.figures = figures
        self.scale = scale


class Table:
    """A row is a title, followed by a Figure, a Text or None for each further column."""

    def __init__(self, heads: tuple[str, ...], *rows: tuple) -> None:
        self.heads = heads
        self.rows = [(title, *map(as_text, cells)) for title, *cells in rows]
        self.figures = [figure for _, *cells in self.rows for cell in cells for figure in cell.figures]


def as_text(cell: Figure | Text | None) -> Text:
    return Text("{}", cell) if isinstance(cell, Figure) else cell or Text("")


def of(part: str, scenario: str = "") -> Callable[[str], Figure]:
    return lambda name: Figure(part, scenario or part, name)


def listing(*rows: tuple[str, Figure | Text]) -> Table:
    return Table(("measurement", "result"), *rows)


def variants(title: str, source: Callable[[str], Figure], pattern: str, *words: str | None) -> tuple:
    """A row with a figure for each word, which takes the place of {} in its name. None leaves a cell empty."""
    return (title, *(None if word is None else source(pattern.format(word)) for word in words))
