"""Converts the Thrift batches of a Jaeger exporter to the JSON of Jaeger's /api/traces.

The field numbers are those of jaeger.thrift.
"""

import io
import struct

NUMBERS = {2: ">?", 3: ">b", 4: ">d", 6: ">h", 8: ">i", 10: ">q"}
BYTE, SHORT, INTEGER, STRING, STRUCT, LIST = 3, 6, 8, 11, 12, 15
TAG_TYPES = ["string", "float64", "bool", "int64"]


def decode(stream, kind):
    """Reads a value in Thrift's binary protocol. A struct becomes a dictionary by field number."""
    if kind == STRUCT:
        fields = {}
        while kind := decode(stream, BYTE):
            number = decode(stream, SHORT)
            fields[number] = decode(stream, kind)
        return fields
    if kind == LIST:
        kind = decode(stream, BYTE)
        return [decode(stream, kind) for _ in range(decode(stream, INTEGER))]
    if kind == STRING:
        return stream.read(decode(stream, INTEGER)).decode()
    return struct.unpack(NUMBERS[kind], stream.read(struct.calcsize(NUMBERS[kind])))[0]


def tags(fields):
    return [{"key": tag[1], "type": TAG_TYPES[tag[2]], "value": tag[3 + tag[2]]} for tag in fields]


def hexadecimal(*numbers):
    return "".join(f"{number % 2**64:016x}" for number in numbers)


def read(body):
    """Returns the process and the spans of one batch."""
    batch = decode(io.BytesIO(body), STRUCT)
    return {"serviceName": batch[1][1], "tags": tags(batch[1].get(2, []))}, [span(fields) for fields in batch[2]]


def span(fields):
    trace = hexadecimal(fields[2], fields[1])
    parent = {"refType": "CHILD_OF", "traceID": trace, "spanID": hexadecimal(fields[4])}
    return {
        "traceID": trace,
        "spanID": hexadecimal(fields[3]),
        "flags": fields[7],
        "operationName": fields[5],
        "references": [parent] if fields[4] else [],
        "startTime": fields[8],
        "duration": fields[9],
        "tags": tags(fields.get(10, [])),
        "logs": [{"timestamp": log[1], "fields": tags(log[2])} for log in fields.get(11, [])],
    }


def reply(batches):
    traces = {}
    for process, spans in batches:
        for one in spans:
            empty = {"traceID": one["traceID"], "spans": [], "processes": {}, "warnings": None}
            trace = traces.setdefault(one["traceID"], empty)
            known = trace["processes"]
            key = next((key for key in known if known[key] == process), f"p{len(known) + 1}")
            known[key] = process
            trace["spans"].append(one | {"processID": key, "warnings": None})
    return {"data": list(traces.values()), "total": 0, "limit": 0, "offset": 0, "errors": None}
