"""The parts of the protobuf and snappy formats that the mocks need."""

import struct
from collections.abc import Iterator, Mapping

VARINT, FIXED64, LENGTH_DELIMITED = 0, 1, 2


def varint(value: int) -> bytes:
    """Encodes an unsigned integer without a tag."""
    encoded = bytearray()
    while value >= 0x80:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7

    encoded.append(value)
    return bytes(encoded)


def nested(field: int, *parts: bytes | str) -> bytes:
    """Encodes a string, or a message that consists of the parts."""
    content = b"".join(part.encode() if isinstance(part, str) else part for part in parts)
    return varint(field << 3 | LENGTH_DELIMITED) + varint(len(content)) + content


def unsigned(field: int, value: int) -> bytes:
    """Encodes a `uint64` or an enumeration."""
    return varint(field << 3 | VARINT) + varint(value)


def zigzag(field: int, value: int) -> bytes:
    """Encodes an `sint64`."""
    return unsigned(field, 2 * value if value >= 0 else -2 * value - 1)


def fixed64(field: int, value: int) -> bytes:
    """Encodes a `fixed64`."""
    return varint(field << 3 | FIXED64) + struct.pack("<Q", value)


def double(field: int, value: float) -> bytes:
    """Encodes a `double`."""
    return varint(field << 3 | FIXED64) + struct.pack("<d", value)


def label_pairs(field: int, labels: Mapping[str, str]) -> bytes:
    """Encodes the labels of Prometheus's formats."""
    return b"".join(nested(field, nested(1, name), nested(2, value)) for name, value in labels.items())


def key_values(field: int, attributes: Mapping[str, str]) -> bytes:
    """Encodes OTLP attributes."""
    return b"".join(nested(field, nested(1, key), nested(2, nested(1, value))) for key, value in attributes.items())


def read_varint(data: bytes, position: int) -> tuple[int, int]:
    """Returns an unsigned integer and the position after it."""
    value = 0
    shift = 0
    while data[position] >= 0x80:
        value |= (data[position] & 0x7F) << shift
        shift += 7
        position += 1

    return value | data[position] << shift, position + 1


def nested_fields(message: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the number and the content of each length-delimited field."""
    position = 0
    while position < len(message):
        tag, position = read_varint(message, position)
        if tag & 7 == LENGTH_DELIMITED:
            length, position = read_varint(message, position)
            yield tag >> 3, message[position : position + length]
            position += length
        elif tag & 7 == VARINT:
            _, position = read_varint(message, position)
        else:
            position += 8 if tag & 7 == FIXED64 else 4


def snappy_literal(data: bytes) -> bytes:
    """Returns a valid snappy block that compresses nothing."""
    return varint(len(data)) + struct.pack("<BI", 63 << 2, len(data) - 1) + data


def snappy_decompress(block: bytes) -> bytes:
    """Decompresses a snappy block, at a few megabytes per second."""
    _, position = read_varint(block, 0)
    output = bytearray()

    while position < len(block):
        tag = block[position]
        kind = tag & 3
        length = (tag >> 2) + 1
        operand_bytes = (max(0, length - 60), 1, 2, 4)[kind]
        operand = int.from_bytes(block[position + 1 : position + 1 + operand_bytes], "little")
        position += 1 + operand_bytes

        if kind == 0:
            length = operand + 1 if operand_bytes else length
            output += block[position : position + length]
            position += length
            continue

        if kind == 1:
            length = (tag >> 2 & 7) + 4
            operand |= tag >> 5 << 8

        # A copy that is longer than its offset repeats its source.
        start = len(output) - operand
        output += (output[start : start + length] * (length // operand + 1))[:length]

    return bytes(output)
