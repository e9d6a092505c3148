"""Formats results as rows of a Markdown table, and as JSON."""

import dataclasses
from collections.abc import Iterator, Mapping, Sequence

from measurement import Result

# Maps the title of a column to a field of `Result`.
Columns = Mapping[str, str]

MEMORY_COLUMNS = {"Anonymous (MiB)": "anonymous_mib", "RSS (MiB)": "rss_mib"}
CASE_COLUMNS = {"CPU per item (µs)": "cpu_us_per_item", **MEMORY_COLUMNS, "Wire bytes per item": "wire_bytes_per_item"}
REFERENCE_COLUMNS = {"Millicores": "millicores", **CASE_COLUMNS}
IDLE_COLUMNS = {"Millicores": "millicores", "Wake-ups per second": "wake_ups_per_second", **MEMORY_COLUMNS}


def _line(cells: Sequence[str]) -> str:
    return "| " + " | ".join(cells) + " |"


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:#.3g}"


def header(columns: Columns) -> str:
    """Returns the first two lines of the table."""
    titles = ["Case", "Agent", *columns, "Delivered (%)"]
    return _line(titles) + "\n" + "|---" * len(titles) + "|"


def rows(columns: Columns, results: Sequence[Result]) -> Iterator[str]:
    """Yields a line for each result. A ratio in parentheses is the agent's cost divided by the collector's."""
    collectors = {result.case: result for result in results if result.agent == "collector"}

    for result in results:
        collector = collectors[result.case]
        cells = []
        for name in columns.values():
            value, base = getattr(result, name), getattr(collector, name)
            ratio = f" ({_number(value / base)}×)" if result is not collector and base else ""
            cells.append(_number(value) + ratio)

        # The route that deviates most represents all.
        delivered = max(result.delivered.values(), key=lambda share: abs(share - 1))
        yield _line([result.case, result.agent, *cells, f"{100 * delivered:.0f}" + (" (failed)" if result.problems else "")])


def as_json(result: Result) -> dict[str, object]:
    """Returns the fields and the costs per item."""
    return dataclasses.asdict(result) | {"cpu_us_per_item": result.cpu_us_per_item, "wire_bytes_per_item": result.wire_bytes_per_item}
