"""Measures whole pipelines beside Alloy, vmagent and Prometheus on Linux. Start it with `run`.

The agents of a case run concurrently on equal input. Everything is on loopback. The exit code is 1 if an agent
failed or fell behind.
"""

import argparse
import fnmatch
import functools
import json
import sys
from collections.abc import Callable
from pathlib import Path

import cases
import idle
import reference
import report
from agents import Dialect, Program
from measurement import Result
from options import Options
from support.process import (
    Workspace,
    executable,
    open_workspace,
    raise_file_limit,
    version,
)

Benchmark = Callable[[Options, Workspace], list[Result]]

DIALECTS = {
    "collector": Dialect.ALLOY,
    "baseline": Dialect.ALLOY,
    "alloy": Dialect.ALLOY,
    "vmagent": Dialect.VMAGENT,
    "prometheus": Dialect.PROMETHEUS,
}
COLUMNS = {"reference": report.REFERENCE_COLUMNS, "cases": report.CASE_COLUMNS, "idle": report.IDLE_COLUMNS}


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="benches/pipelines/run", description=__doc__)
    modes = parser.add_subparsers(dest="mode", required=True)

    def add_mode(name: str, description: str | None, interval: int, epilog: str = "") -> argparse.ArgumentParser:
        mode = modes.add_parser(name, help=description, epilog=epilog, formatter_class=argparse.RawDescriptionHelpFormatter)
        mode.add_argument("--collector", type=executable, required=True, help="an optimized binary")
        mode.add_argument("--baseline", type=executable, help="a second build of the collector")
        mode.add_argument("--flag", action="append", default=[], help="a flag for both builds, as in --flag=--memory.limit=256MiB")
        mode.add_argument("--scale", type=float, default=1, help="multiplies the number of pods or jobs, and thus the rates")
        mode.add_argument("--interval", type=int, default=interval, help="seconds between scrapes or exports (default: %(default)s)")
        mode.add_argument("--warm-up", type=float, help="seconds of load before the measurement; by default, a few intervals")
        mode.add_argument("--seconds", type=float, help="length of the measurement, which should be a multiple of the interval")
        mode.add_argument("--directory", type=Path, help="a new directory that keeps the configurations and the logs")
        mode.add_argument("--profiles", type=Path, help="a directory for CPU profiles of the collector; requires perf")
        mode.add_argument("--json", type=Path, help="a file for the results")
        return mode

    mode = add_mode("reference", reference.__doc__, interval=60)
    mode.add_argument("--alloy", type=executable, help="Grafana Alloy")
    mode.add_argument("--destination", choices=reference.DESTINATIONS, help="by default, each in turn")

    listing = "".join(f"\n  {case.name:21} {case.description}" for case in cases.CASES)
    mode = add_mode("cases", cases.__doc__, interval=2, epilog="cases (the interval of large* is four times as long):" + listing)
    mode.add_argument("patterns", nargs="*", default=["*"], metavar="CASE", help="a name, or a pattern such as 'otlp-*'")
    mode.add_argument("--vmagent", type=executable, help="the peer for metrics in text, OTLP and remote write")
    mode.add_argument("--prometheus", type=executable, help="Prometheus 3: the peer for its newer formats, and the sender of relay*")
    mode.add_argument("--alone", action="store_true", help="measure no peers, so that Prometheus only sends")

    add_mode("idle", idle.__doc__, interval=10)
    return parser


def _select(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> dict[str, Benchmark]:
    if arguments.mode == "idle":
        return {"idle": idle.run}

    if arguments.mode == "reference":
        destinations = [arguments.destination] if arguments.destination else reference.DESTINATIONS
        return {name: functools.partial(reference.run, name) for name in destinations}

    selected: dict[str, Benchmark] = {}
    for pattern in arguments.patterns:
        matches = [case for case in cases.CASES if fnmatch.fnmatch(case.name, pattern)]
        if not matches:
            parser.error(f"no case matches {pattern}; `cases --help` lists them")
        if not arguments.prometheus and any(case.needs_prometheus for case in matches):
            parser.error("the relay cases require --prometheus")
        selected |= {case.name: case.run for case in matches}

    return selected


def _options(arguments: argparse.Namespace) -> Options:
    programs = [
        Program(name, path, dialect, arguments.flag if name in ("collector", "baseline") else ())
        for name, dialect in DIALECTS.items()
        if (path := getattr(arguments, name, None))
    ]
    has_peers = not getattr(arguments, "alone", False)
    return Options(programs, has_peers, arguments.scale, arguments.interval, arguments.warm_up, arguments.seconds, arguments.profiles)


def main() -> None:
    """Runs the selected benchmarks one after the other, and prints their results as a Markdown table."""
    parser = _parser()
    arguments = parser.parse_args()
    if arguments.scale <= 0 or arguments.interval <= 0:
        parser.error("--scale and --interval must be positive")

    benchmarks = _select(parser, arguments)
    options = _options(arguments)
    versions = {program.name: version(program.path) for program in options.programs}
    settings = {name: value for name, value in vars(arguments).items() if isinstance(value, str | int | float | list)}
    if arguments.directory:
        arguments.directory.mkdir(parents=True)

    # Each pod has a listener, a connection and a file.
    raise_file_limit()

    columns = COLUMNS[arguments.mode]
    print(report.header(columns), flush=True)

    records: list[dict[str, object]] = []
    problems: list[str] = []
    for name, benchmark in benchmarks.items():
        try:
            with open_workspace(arguments.directory / name if arguments.directory else None) as workspace:
                results = benchmark(options, workspace)
        except RuntimeError as error:
            problems.append(f"{name}: {error}")
        else:
            print("\n".join(report.rows(columns, results)), flush=True)
            records += map(report.as_json, results)
            problems += (f"{result.case}: {result.agent}: {problem}" for result in results for problem in result.problems)

        # An interrupted run keeps the finished cases.
        if arguments.json:
            content = {"settings": settings, "versions": versions, "results": records, "problems": problems}
            arguments.json.write_text(json.dumps(content, indent=2) + "\n")

    if problems:
        sys.exit("\n" + "\n".join(problems))


if __name__ == "__main__":
    main()
