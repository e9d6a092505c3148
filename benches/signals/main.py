"""Measures pod logs, OTLP and pushed metrics beside the fastest peers on Linux. Start it with `run`; it requires Go.

Every line, span and log record has a number, and must arrive exactly once. Samples are counted. Everything is on
loopback. The exit code is 1 if an agent failed, or if the collector lost or repeated an item or rejected a request.
docs/performance.md describes the method.
"""

import argparse
import fnmatch
import sys
from pathlib import Path

import experiment
import generator
from programs import ARGUMENTS
from rows import ROWS, Kind, Row
from support import table
from support.process import executable, open_workspace, raise_file_limit

COSTS = {"CPU per item (µs)": "cpu_us_per_item", "Anonymous (MiB)": "anonymous_mib", "Wire bytes per item": "wire_bytes_per_item"}


def _parser() -> argparse.ArgumentParser:
    listing = "rows:" + "".join(f"\n  {row.name:24} {row.description}" for row in ROWS)
    parser = argparse.ArgumentParser("benches/signals/run", description=__doc__, epilog=listing, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("patterns", nargs="*", default=["*"], metavar="ROW", help="a name, or a pattern such as 'pods-*'")
    for name in ARGUMENTS:
        about = {"collector": "an optimized binary", "baseline": "a second build of the collector"}.get(name)
        parser.add_argument(f"--{name}", dest=name, type=executable, required=name == "collector", metavar="PATH", help=about)

    parser.add_argument("--scale", type=float, default=1, help="multiplies the rates of lines and requests")
    parser.add_argument("--nodes", type=int, default=1, help="runs the collector as a cluster, and spreads the senders over it")
    parser.add_argument("--tls", action="store_true", help="the backends use TLS")
    parser.add_argument("--warm-up", type=float, help="seconds of load before the measurement")
    parser.add_argument("--seconds", type=int, help="length of the measurement")
    parser.add_argument("--backlog", type=float, default=0, metavar="SECONDS", help="measures saturation: offers that much load at once")
    parser.add_argument("--one-core", action="store_true", help="gives the agents one core, and the load another")
    parser.add_argument("--directory", type=Path, help="a new directory that keeps the configurations and the logs")
    parser.add_argument("--profiles", type=Path, help="a directory for CPU profiles of the collector; requires perf")
    return parser


def _select(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> list[Row]:
    if arguments.scale <= 0 or arguments.nodes <= 0 or arguments.backlog < 0:
        parser.error("--scale, --nodes and --backlog must be positive")

    selected: dict[str, Row] = {}
    for pattern in arguments.patterns:
        matches = {row.name: row for row in ROWS if fnmatch.fnmatch(row.name, pattern)}
        if not matches:
            parser.error(f"no row matches {pattern}; --help lists them")
        selected |= matches

    if arguments.nodes > 1 and any(row.kind is Kind.FILES for row in selected.values()):
        parser.error("a cluster does not share the files of a host; omit --nodes or the rows pods-*")
    return list(selected.values())


def main() -> None:
    """Runs the selected rows one after the other, and prints their results as a Markdown table."""
    parser = _parser()
    arguments = parser.parse_args()
    rows = _select(parser, arguments)
    raise_file_limit()

    columns = COSTS | ({"Items per second": "items_per_second"} if arguments.backlog else {"Delay (s)": "delay_seconds"})
    failures = []
    with open_workspace() as build:
        options = experiment.Options(
            programs={name: path for name in ARGUMENTS if (path := getattr(arguments, name))},
            generator=generator.build(build.directory),
            scale=arguments.scale,
            nodes=arguments.nodes,
            has_tls=arguments.tls,
            warm_up_seconds=arguments.warm_up,
            seconds=arguments.seconds,
            backlog_seconds=arguments.backlog,
            is_pinned=arguments.one_core,
            profiles=arguments.profiles,
        )
        print(table.header(["Row", "Agent", *columns, "Problems"]), flush=True)

        for row in rows:
            try:
                results = experiment.run(row, options, arguments.directory / row.name if arguments.directory else None)
            except RuntimeError as error:
                failures.append(f"{row.name}: {error}")
                continue

            for result in results:
                cells = table.costs(columns.values(), result, results[0])
                print(table.line([row.name, result.agent, *cells, ", ".join(result.problems) or "None"]), flush=True)
            failures += (f"{row.name}: {problem}" for problem in results[0].problems)

    if failures:
        sys.exit("\n" + "\n".join(failures))


if __name__ == "__main__":
    main()
