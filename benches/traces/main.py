"""Measures tail sampling, span metrics and service graphs in a cluster on Linux. Start it with `run`.

A trace has five spans in three services. Only the last can have an error, and the policy keeps those traces. Each new
connection goes to a random ready node. An error trace is whole if all five spans arrive. Calls, histogram counts and
edges are compared with the created spans, both by `increase()` and by the differences between all stored samples.
"""

import argparse
import json
import os
from collections.abc import Mapping
from pathlib import Path

import events
import heartbeats
from support.process import executable, open_workspace, version


def _parse_options() -> argparse.Namespace:
    shared = argparse.ArgumentParser(add_help=False)
    shared.add_argument("--prometheus", type=executable, required=True, help="Prometheus 3")
    shared.add_argument("--directory", type=Path, help="a new directory that keeps the logs and the databases")
    shared.add_argument("--json", type=Path, help="a file for the results")

    parser = argparse.ArgumentParser(prog="benches/traces/run", description=__doc__)
    modes = parser.add_subparsers(dest="mode", required=True)

    mode = modes.add_parser("events", parents=[shared], help=events.__doc__)
    mode.add_argument("--collector", type=executable, help="an optimized binary")
    mode.add_argument("--otelcol", type=executable, help="an OpenTelemetry Collector with the contrib components; requires root")
    mode.add_argument("--seconds", type=int, default=600, help="length of the measurement, over which the events are spread")
    mode.add_argument("--warm-up", type=int, default=60, help="seconds of load before it; increase() is too low with less than 45")
    mode.add_argument("--traces-per-second", type=int, default=1000, help="load from encoded requests, in steps of 50")
    mode.add_argument("--crash", action="store_true", help="also kill a node")

    mode = modes.add_parser("heartbeats", parents=[shared], help=heartbeats.__doc__)
    mode.add_argument("--collector", type=executable, required=True, help="an optimized binary")
    mode.add_argument("--seconds", type=int, default=60, help="length of the load")
    mode.add_argument("--megabytes-per-second", type=float, default=10, help="uncompressed spans for each node")

    options = parser.parse_args()
    if not options.collector and not options.otelcol:
        parser.error("specify --collector, --otelcol or both")
    return options


def _print_table(columns: Mapping[str, events.Results]) -> None:
    def cell(value: float | None) -> str:
        return "" if value is None else f"{value:,.3f}".rstrip("0").rstrip(".")

    print("| Measurement | " + " | ".join(columns) + " |\n" + "|---" * (len(columns) + 1) + "|")
    for title in dict.fromkeys(title for results in columns.values() for title in results):
        print(f"| {title} | " + " | ".join(cell(results.get(title)) for results in columns.values()) + " |")


def main() -> None:
    """Runs one mode, and prints its results as a Markdown table."""
    options = _parse_options()
    programs = {name: getattr(options, name, None) for name in ("collector", "otelcol", "prometheus")}
    versions = {name: version(program) for name, program in programs.items() if program}

    # The SDKs must have their default settings, and connect directly.
    for name in [name for name in os.environ if name.startswith("OTEL_") or name.lower().endswith("_proxy")]:
        del os.environ[name]

    with open_workspace(options.directory) as workspace:
        run = events.run if options.mode == "events" else heartbeats.run
        results = run(workspace, options)

    _print_table(results)
    if options.json:
        settings = {name: value for name, value in vars(options).items() if isinstance(value, str | int | float)}
        report = {"settings": settings, "versions": versions, "results": results}
        options.json.write_text(json.dumps(report, indent=2, ensure_ascii=False) + "\n")


if __name__ == "__main__":
    main()
