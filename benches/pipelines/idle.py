"""The CPU and the wake-ups of a cluster of one that has almost nothing to do."""

import math

from agents import Agent, Dialect
from cases import TYPICAL_RULES
from loads import Context, Targets
from measurement import Result, Schedule, measure
from options import Options
from support.alloy import block
from support.process import Workspace
from support.receiver import Route

EMPTY_JOBS = 500
OUTPUT = "prometheus.remote_write.output.receiver"
# The default of `batch_send_deadline`, with a margin. The warm-up must include the first delivery.
FIRST_DELIVERY_SECONDS = 10
WINDOW_INTERVALS = 4


def _empty_job(label: str) -> str:
    """Returns the components that the k8s-monitoring chart generates for a feature."""
    allowlist, _, workload, _ = (block("rule", rule) for rule in TYPICAL_RULES)
    wiring = [f"targets = discovery.relabel.{label}.output", f"forward_to = [prometheus.relabel.{label}.receiver]"]

    return "".join(
        [
            block(f'discovery.relabel "{label}"', {"targets": []}, workload),
            block(f'prometheus.scrape "{label}"', {}, *wiring, block("clustering", {"enabled": True})),
            block(f'prometheus.relabel "{label}"', {}, f"forward_to = [{OUTPUT}]", allowlist),
        ]
    )


def run(options: Options, workspace: Workspace) -> list[Result]:
    """Measures a node whose one job has a target of 25 series, and a node that also has jobs without targets."""
    context = Context(options, workspace, options.interval_seconds, Route.REMOTE_WRITE)
    # A load has at least one pod, so this one has exactly one at every scale.
    one_target = Targets(count=0, series=25)
    empty_jobs = options.scaled(EMPTY_JOBS)

    agents = []
    for role, jobs in [("one-job", 0), (f"{empty_jobs}-empty-jobs", empty_jobs)]:
        for program in options.compared(Dialect.ALLOY):
            agent = Agent(workspace, program, role)
            output = block('prometheus.remote_write "output"', {}, block("endpoint", {"url": agent.receiver.url + context.route}))
            components = [one_target.component(context, agent, OUTPUT), output, *(_empty_job(f"job{number}") for number in range(jobs))]

            agent.start("".join(components), ["--cluster.enabled"])
            agents.append(agent)

    # With so few scrapes, the delivered share is too coarse for a check. Something must still arrive.
    interval = options.interval_seconds
    schedule = Schedule(interval + FIRST_DELIVERY_SECONDS, WINDOW_INTERVALS * interval, tolerance=math.inf)
    return measure("idle", agents, options.schedule(schedule), options.profiles)
