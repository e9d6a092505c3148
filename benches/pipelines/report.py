"""Formats results as rows of a Markdown table, and as JSON."""

import dataclasses
from collections.abc import Iterator, Mapping, Sequence

from measurement import Result
from support import table

# Maps the title of a column to a field of `Result`.
Columns = Mapping[str, str]

MEMORY_COLUMNS = {"Anonymous (MiB)": "anonymous_mib", "RSS (MiB)": "rss_mib"}
CASE_COLUMNS = {"CPU per item (µs)": "cpu_us_per_item", **MEMORY_COLUMNS, "Wire bytes per item": "wire_bytes_per_item"}
REFERENCE_COLUMNS = {"Millicores": "millicores", **CASE_COLUMNS}
IDLE_COLUMNS = {"Millicores": "millicores", "Wake-ups per second": "wake_ups_per_second", **MEMORY_COLUMNS}


def header(columns: Columns) -> str:
    """Returns the first two lines of the table."""
    return table.header(["Case", "Agent", *columns, "Delivered (%)"])


def rows(columns: Columns, results: Sequence[Result]) -> Iterator[str]:
    """Yields a line for each result."""
    collectors = {result.case: result for result in results if result.agent == "collector"}

    for result in results:
        cells = table.costs(columns.values(), result, collectors[result.case])

        # The route that deviates most represents all.
        delivered = max(result.delivered.values(), key=lambda share: abs(share - 1))
        yield table.line([result.case, result.agent, *cells, f"{100 * delivered:.0f}" + (" (failed)" if result.problems else "")])


def as_json(result: Result) -> dict[str, object]:
    """Returns the fields and the costs per item."""
    return dataclasses.asdict(result) | {"cpu_us_per_item": result.cpu_us_per_item, "wire_bytes_per_item": result.wire_bytes_per_item}
