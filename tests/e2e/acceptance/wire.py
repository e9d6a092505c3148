"""Decodes remote write, Loki pushes and OTLP traces, independently of the collector and without libraries."""

import re
import struct
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

Labels = dict[str, str]

STALENESS_MARKER = struct.pack("<Q", 0x7FF0000000000002)


def varint(data: bytes, position: int) -> tuple[int, int]:
    """Returns the number at `position`, and the position after it."""
    value = shift = 0
    while True:
        byte = data[position]
        position += 1
        value |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            return value, position


def unsnappy(data: bytes) -> bytes:
    """Decompresses Snappy's block format."""
    _, position = varint(data, 0)
    output = bytearray()

    while position < len(data):
        tag = data[position]
        kind, length = tag & 3, (tag >> 2) + 1
        width = (max(0, length - 60), 1, 2, 4)[kind]
        argument = int.from_bytes(data[position + 1 : position + 1 + width], "little")
        position += 1 + width

        if kind == 0:
            length = argument + 1 if width else length
            output += data[position : position + length]
            position += length
            continue

        if kind == 1:
            length, argument = (tag >> 2 & 7) + 4, argument | tag >> 5 << 8
        start = len(output) - argument
        output += (output[start : start + length] * (length // argument + 1))[:length]

    return bytes(output)


def fields(message: bytes) -> defaultdict[int, list[Any]]:
    """Returns the values of a protobuf message by field number. All but varints remain bytes."""
    values: defaultdict[int, list[Any]] = defaultdict(list)
    position = 0

    while position < len(message):
        key, position = varint(message, position)
        if key & 7 == 0:
            number, position = varint(message, position)
            values[key >> 3].append(number)
            continue

        length, position = varint(message, position) if key & 7 == 2 else ({1: 8, 5: 4}[key & 7], position)
        values[key >> 3].append(message[position : position + length])
        position += length

    return values


def samples(body: bytes) -> Iterator[tuple[Labels, list[float]]]:
    """Yields each series with the times of its samples in seconds, without staleness markers."""
    for series in map(fields, fields(unsnappy(body))[1]):
        labels = {label[1][0].decode(): b"".join(label[2]).decode() for label in map(fields, series[1])}
        yield labels, [sample[2][0] / 1000 for sample in map(fields, series[2]) if sample[1] != [STALENESS_MARKER]]


def lines(body: bytes) -> Iterator[tuple[Labels, str]]:
    for stream in map(fields, fields(unsnappy(body))[1]):
        labels = dict(re.findall(r'(\w+)="([^"]*)"', stream[1][0].decode()))
        for entry in map(fields, stream[2]):
            yield labels, b"".join(entry[2]).decode()


def spans(body: bytes) -> Iterator[tuple[Labels, str, int]]:
    """Yields the string attributes of each span's resource, its name and its ID."""
    for group in map(fields, fields(body)[1]):
        pairs = map(fields, fields(group[1][0])[1])
        attributes = {pair[1][0].decode(): b"".join(fields(pair[2][0])[1]).decode() for pair in pairs}
        for scope in map(fields, group[2]):
            for span in map(fields, scope[2]):
                yield attributes, span[5][0].decode(), int.from_bytes(span[2][0], "big")
