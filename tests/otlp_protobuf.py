"""Parses `--export otlp` with OpenTelemetry's protobuf definitions. Usage: otlp_protobuf.py GAMEDAY"""

import base64
import json
import pathlib
import subprocess
import sys
import tempfile

from google.protobuf.json_format import ParseDict
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import (
    ExportLogsServiceRequest,
)
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
)


def ids_as_base64(fields):
    """OTLP writes IDs in hexadecimal, where protobuf's JSON mapping has base64."""
    for key in fields.keys() & {"traceId", "spanId", "parentSpanId"}:
        fields[key] = base64.b64encode(bytes.fromhex(fields[key])).decode()
    return fields


def requests(path, message):
    """An unknown field or a value of the wrong type raises an error."""
    return [ParseDict(json.loads(line, object_hook=ids_as_base64), message()) for line in path.read_text().splitlines()]


with tempfile.TemporaryDirectory() as folder:
    out = pathlib.Path(folder, "out")
    options = ["--export", "otlp", "--trace-every", "10", "--no-report", "--out", out]
    command = [sys.argv[1], "run", "retry-storm", *options]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    traces = requests(out / "otlp/traces.jsonl", ExportTraceServiceRequest)
    logs = requests(out / "otlp/logs.jsonl", ExportLogsServiceRequest)

spans = [span for one in traces for of in one.resource_spans for scope in of.scope_spans for span in scope.spans]
records = [log for one in logs for of in one.resource_logs for scope in of.scope_logs for log in scope.log_records]
assert len(spans) > len(records) > 100
assert all((len(one.trace_id), len(one.span_id)) == (16, 8) for one in spans + records)
assert any(span.status.code == span.status.STATUS_CODE_ERROR for span in spans)
assert any(span.events for span in spans)
assert {span.kind for span in spans} == {spans[0].SPAN_KIND_CLIENT, spans[0].SPAN_KIND_SERVER}
print(f"{len(spans)} spans and {len(records)} log records are valid")
