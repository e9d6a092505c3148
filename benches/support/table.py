"""Formats results as a Markdown table."""

from collections.abc import Iterable, Sequence


def line(cells: Sequence[str]) -> str:
    """Returns a row."""
    return "| " + " | ".join(cells) + " |"


def header(titles: Sequence[str]) -> str:
    """Returns the first two lines."""
    return line(titles) + "\n" + "|---" * len(titles) + "|"


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:#.3g}"


def costs(fields: Iterable[str], result: object, collector: object) -> list[str]:
    """Returns a cell for each field. A ratio in parentheses is the agent's value divided by the collector's."""
    cells = []
    for name in fields:
        value, base = getattr(result, name), getattr(collector, name)
        ratio = f" ({_number(value / base)}×)" if result is not collector and base else ""
        cells.append(_number(value) + ratio)
    return cells
