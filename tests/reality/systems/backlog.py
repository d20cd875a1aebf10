"""Measures a queue's backlog from the times at which its jobs were `published` and `processed`."""

import statistics

Job = dict[str, float]  # `processed` is infinite if the job never ended
NOISE_JOBS = 3
NOISE_SHARE = 0.05


def at(jobs: list[Job], time: float) -> int:
    """The jobs that are waiting or running."""
    return sum(job["published"] <= time < job["processed"] for job in jobs)


def summary(jobs: list[Job], start: float, seconds: float) -> dict[str, int | bool]:
    """The backlog grows if its mean rises from each third of the period to the next, and in all by more than noise."""
    jobs = [job for job in jobs if job["published"] >= start]
    samples = [at(jobs, start + seconds * n / 60) for n in range(1, 61)]
    first, middle, last = (statistics.mean(samples[n : n + 20]) for n in (0, 20, 40))
    grows = first < middle < last and last - first > max(NOISE_JOBS, NOISE_SHARE * len(jobs))
    return {"backlog": samples[-1], "backlog_grows": grows}
