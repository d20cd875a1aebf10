"""Runs experiments at the same time on the control plane of plane.sh, and writes one line of JSON for each.

    record.py OUT.jsonl.gz cases [NAME...]
    record.py OUT.jsonl.gz operations|drains FIRST_SEED COUNT

A row is written at each change: [seconds, {workload: ready pods}]. Ready means ready, not terminating, and on a node
that is up. Nothing is cleaned up, which would slow the other experiments, so start a new control plane for each call.
"""

import gzip
import json
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import generate
from api import apply, call, is_ready, mirror
from cases import CASES

# A busy control plane lags by seconds, so the starts are spread out.
GAP_SECONDS = float(os.environ.get("GAP", "5"))
DUMPED = ["/api/v1/{}pods", "/api/v1/{}services", "/api/v1/{}resourcequotas", "/apis/policy/v1/{}poddisruptionbudgets"]
DUMPED += [f"/apis/apps/v1/{{}}{kind}" for kind in ("deployments", "replicasets", "statefulsets", "daemonsets")]
PODS = mirror("/api/v1/pods")


class Recording:
    def __init__(self, case):
        self.case, self.name = case, case["name"]
        self.kinds = {own["metadata"]["name"]: own["kind"] for own in case["objects"] if "template" in own.get("spec", {})}
        self.down, self.drains, self.released = set(), [], set()

    def path(self, workload):
        return f"/apis/apps/v1/namespaces/{self.name}/{self.kinds[workload].lower()}s/{workload}"

    def ready(self):
        counts = dict.fromkeys(self.kinds, 0)
        for pod in list(PODS.values()):
            meta = pod["metadata"]
            if meta["namespace"] == self.name and "deletionTimestamp" not in meta:
                counts[meta["labels"]["app"]] += is_ready(pod) and pod["spec"].get("nodeName") not in self.down
        return counts

    def act(self, verb, subject, value=None, cpu=None):
        nodes = [f"{self.name}-{node}" for node in str(subject).split()]
        if verb == "release":
            self.released.add(subject)
            main = {"name": "main", "image": f"example/{subject}:{value}"}
            main |= {"resources": {"requests": {"cpu": cpu}}} if cpu else {}
            call("PATCH", self.path(subject), {"spec": {"template": {"spec": {"containers": [main]}}}})
        elif verb == "scale":
            call("PATCH", self.path(subject), {"spec": {"replicas": value}})
        elif verb == "load":
            call("PATCH", f"/api/v1/namespaces/{self.name}", {"metadata": {"annotations": {"rig/cores": str(subject)}}})
        elif verb == "drain":
            command = ["kubectl", "drain", "--ignore-daemonsets", f"--timeout={self.case['seconds']}s", *nodes]
            self.drains.append([subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL), None])
        else:
            self.down.update(nodes if verb == "lose" else [])
            patch = {
                "lose": {"metadata": {"annotations": {"rig/down": "true"}}},
                "taint": {"spec": {"taints": [{"key": value, "effect": "NoExecute"}]}},
                "uncordon": {"spec": {"unschedulable": False}},
            }[verb]
            for node in nodes:
                call("PATCH", f"/api/v1/nodes/{node}", patch)

    def dump(self):
        """Returns what `kubectl get -o json` would."""
        paths = [path.format(f"namespaces/{self.name}/") for path in DUMPED]
        paths += [f"/api/v1/nodes?labelSelector=rig%3D{self.name}"]
        paths += [f"/apis/scheduling.k8s.io/v1/priorityclasses?fieldSelector=metadata.name%3D{self.name}"]
        items = []
        for reply in (call("GET", path)[1] for path in paths):
            for item in reply["items"]:
                del item["metadata"]["managedFields"]
                items.append({"apiVersion": reply["apiVersion"], "kind": reply["kind"].removesuffix("List")} | item)
        return items

    def is_rolled_out(self, workload):
        status = (found := call("GET", self.path(workload))[1])["status"]
        counts = ["replicas", "updatedReplicas", "availableReplicas"]
        if self.kinds[workload] == "DaemonSet":
            counts = ["currentNumberScheduled", "updatedNumberScheduled", "numberAvailable"]
        wanted = found["spec"].get("replicas", status.get("desiredNumberScheduled"))
        return all(status.get(count, 0) == wanted for count in counts)

    def run(self):
        case, rows = self.case, []
        for item in case["objects"]:
            time.sleep(4 if "template" in item.get("spec", {}) else 0)
            apply(item)
        time.sleep(14 if case.get("dump") else 0)
        for step in (step for step in case["steps"] if step[0] == 0):
            self.act(*step[1:])
        time.sleep(case["settle"] - 14 * case.get("dump", 0))
        objects = self.dump() if case.get("dump") else case["objects"]
        steps, start = [step for step in case["steps"] if step[0] > 0], time.time()
        while (now := time.time() - start) < case["seconds"]:
            while steps and steps[0][0] <= now:
                self.act(*steps.pop(0)[1:])
            if (current := self.ready()) != (rows and rows[-1][1]):
                rows.append([round(now, 1), current])
            for drain in self.drains:
                drain[1] = drain[1] or (round(now, 1) if drain[0].poll() == 0 else None)
            time.sleep(0.25)
        for process, _ in self.drains:
            process.kill()
        events = call("GET", f"/api/v1/namespaces/{self.name}/events")[1]["items"]
        if not self.down and any(event["reason"] == "NodeNotReady" for event in events):
            print(f"{self.name}: a node missed its heartbeats, so the machine is too busy; record it again")
        released = {workload: self.is_rolled_out(workload) for workload in sorted(self.released)}
        return case | {"objects": objects, "rows": rows, "drained": [at for _, at in self.drains], "released": released}


def main(out, kind, *arguments):
    if kind == "cases":
        cases = [case for case in CASES if not arguments or case["name"] in arguments]
    else:
        first, count = map(int, arguments)
        cases = [case for seed in range(first, first + count) for case in getattr(generate, kind)(seed)]
    with ThreadPoolExecutor(len(cases)) as pool:
        runs = []
        for case in sorted(cases, key=lambda case: -case["seconds"]):
            runs.append(pool.submit(Recording(case).run))
            time.sleep(GAP_SECONDS)
    with gzip.GzipFile(out, "wb", mtime=0) as file:
        # An experiment that failed raises its error only after the others are written.
        for run in sorted(runs, key=lambda run: run.exception() is not None):
            file.write(json.dumps(run.result()).encode() + b"\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
