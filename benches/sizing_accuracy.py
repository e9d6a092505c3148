#!/usr/bin/env python3
"""Compares what `collector loadtest size` predicts from a tenth of a fleet with a run at full size."""

import argparse
import json
import pathlib
import subprocess
import tempfile

REPOSITORY = pathlib.Path(__file__).resolve().parent.parent
MEASURED_NODES = 3
MONITORS = """
prometheus.operator.servicemonitors "all" {
    forward_to = [prometheus.remote_write.default.receiver]
}
prometheus.operator.podmonitors "all" {
    forward_to = [prometheus.remote_write.default.receiver]
}
prometheus.remote_write "default" {
    endpoint { url = sys.env("REMOTE_WRITE_URL") }
}
"""
# The configuration and the flags of each fleet.
FLEETS = {
    "annotations": ((REPOSITORY / "deploy/helm/collector/config/cluster.alloy").read_text(), "--pods 4000 --series 150"),
    "monitors": (MONITORS, "--pods 600 --kubernetes-nodes 20 --series 300"),
    "hosts": ((REPOSITORY / "examples/node-exporter.alloy").read_text(), "--pods 400 --kubernetes-nodes 400"),
}


def compare(collector, name, more_flags):
    """Runs both sizes at once, so that they have the same machine, and returns their reports."""
    text, flags = FLEETS[name]

    with tempfile.NamedTemporaryFile("w", suffix=".alloy") as config:
        config.write(text)
        config.flush()

        command = [collector, "loadtest", "size", "--config", config.name, "--output", "json", *flags.split(), *more_flags]
        runs = [subprocess.Popen([*command, "--sample", share], stdout=subprocess.PIPE) for share in ("10%", "100%")]
        outputs = [run.communicate()[0] for run in runs]

    if any(run.returncode for run in runs):
        raise SystemExit(f"{name}: a run failed")
    return [json.loads(output) for output in outputs]


def cell(predicted, measured):
    return f"{predicted:,.1f} and {measured:,.1f} ({predicted / measured - 1:+.0%})"


def main():
    parser = argparse.ArgumentParser(description=__doc__, epilog="Other flags are passed to the command.")
    parser.add_argument("--collector", default="collector")
    parser.add_argument("--only", choices=FLEETS, action="append")
    parser.add_argument("--keep", type=pathlib.Path, help="directory for the reports")
    options, more_flags = parser.parse_known_args()

    print("| Fleet | Thousands of series | MiB per node | Millicores per node |\n|---|---|---|---|")
    for name in options.only or FLEETS:
        tenth, full = compare(options.collector, name, more_flags)
        if options.keep:
            (options.keep / f"{name}.json").write_text(json.dumps([tenth, full]))

        cost = tenth["cost"]
        cells = [name, cell(tenth["receiver"]["series"] / 1e3, full["receiver"]["series"] / 1e3)]
        for resource, unit in ("memory_bytes", 2**20), ("cores", 1e-3):
            predicted = cost["base"][resource] + cost["discovery"][resource] + cost["divided"][resource] / MEASURED_NODES
            cells.append(cell(predicted / unit, full["measured"][resource] / unit))
        print("|", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
