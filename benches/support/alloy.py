"""Writes Alloy's configuration syntax."""

import json
from collections.abc import Mapping

# The arguments of a configuration block, or a YAML mapping.
Settings = Mapping[str, object]


def literal(value: object) -> str:
    """Formats a value."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{json.dumps(key)} = {literal(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(literal, value)) + "]"
    return json.dumps(value)


def block(header: str, arguments: Settings, *lines: str) -> str:
    """Formats a block. The lines are child blocks, or arguments that have expressions."""
    assignments = (f"{name} = {literal(value)}" for name, value in arguments.items())
    return "\n".join([header + " {", *assignments, *lines, "}\n"])
