"""Prints Markdown tables of the measurements beside the predictions, and marks each missed target."""

import json

import third_party
from predict import MAIN

PREDICTIONS = {"first-try.json": "first try", "predicted.json": "current"}
LATENCY_LOAD = 0.8  # latency has a target up to this share of the capacity
ERROR_POINTS = 0.05
# The title, the key, and the tolerance as a share of the measured value.
REQUESTS = [
    ("Goodput (req/s)", "goodput", 0.1),
    ("Errors", "error_share", ERROR_POINTS),
    ("p50 (ms)", "p50_ms", 0.15),
    ("p99 (ms)", "p99_ms", 0.3),
]
# gameday reports no median for a queue, so the mean has the median's target.
QUEUE = [
    ("Processed (messages/s)", "throughput", 0.1),
    ("Mean delay (ms)", "delay_mean_ms", 0.15),
    ("p99 delay (ms)", "delay_p99_ms", 0.3),
]


def read(path):
    return json.loads(path.read_text()) if path.exists() else {}


def number(key, value):
    if value is None:
        return "none"
    return format(value, ".1%" if key == "error_share" else ",.0f" if key.endswith("_ms") else ".1f")


def is_miss(key, tolerance, load, measured, predicted):
    if measured is None or (key.endswith("_ms") and load > LATENCY_LOAD):
        return False
    return predicted is None or abs(predicted - measured) > tolerance * (1 if key == "error_share" else measured)


def marked(text, missed):
    return f"**{text} (miss)**" if missed else text


def table(columns, periods, measured, predictions, part):
    """`part` selects the requests' or the queue's values from the results of a period."""
    rows = [["Period", "Source", *(title for title, _, _ in columns)], ["---"] * (2 + len(columns))]
    for period in periods:
        name, load = period["name"], period["load"]
        real = part(measured.get(name, {}))
        values = [number(key, real.get(key)) if real else "not measured" for _, key, _ in columns]
        rows.append([f"{name}, {period['rate']} req/s, {load:.0%} load", "measured", *values])
        for source, prediction in predictions.items():
            predicted = part(prediction["periods"].get(name, {}))
            cells = [
                marked(number(key, predicted.get(key)), is_miss(key, limit, load, real.get(key), predicted.get(key)))
                for _, key, limit in columns
            ]
            rows.append(["", source, *cells])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def section(folder):
    spec, measured = read(folder / "system.json"), read(folder / "measured.json")
    predictions = {
        source if variant == MAIN else f"{source}, {variant}": prediction
        for file, source in PREDICTIONS.items()
        for variant, prediction in read(folder / file).items()
    }
    use = " It was used in development." if spec.get("development") else ""
    parts = [f"### {folder.name}", f"{spec['description']}.{use}"]
    if spec.get("third_party"):
        return "\n\n".join(parts + third_party.section(spec, measured, predictions))
    parts.append(table(REQUESTS, spec["periods"], measured, predictions, lambda results: results))
    if "consumer" in spec:
        parts.append(table(QUEUE, spec["periods"], measured, predictions, lambda results: results.get("queue", {})))
    found = {source: p.get("bottleneck", {}).get("service", "none") for source, p in predictions.items()}
    verdicts = [f"{source}: {marked(name, name != spec['bottleneck'])}" for source, name in found.items()]
    parts.append("; ".join([f"Bottleneck: {spec['bottleneck']}", *verdicts]) + ".")
    return "\n\n".join(parts)
