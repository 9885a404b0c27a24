# SPDX-License-Identifier: Apache-2.0
"""Turns the samples of peers_bench.py into ratios and a Markdown page."""

import statistics

from figures import machine_text, number, spread, table
from peers_loads import KAFKA_DEFAULT, KAFKA_SYNCED, LOADS, NULL, OURS, PEERS

SCENARIO = "B17"
TARGET = 3
# A resource is the bound when Millrace reaches this share of what the resource allows.
BOUND_SHARE = 0.7
SERVER = "server"
ROUNDS_MIN = 5
OTHERS_SHARE_MAX = 0.2


class Results:
    """The samples of one load."""

    def __init__(self, report, load):
        self.load = load
        self.limits = report["machine"]["limits"]
        self.rounds = [
            {sample["system"]: sample for sample in samples if self.includes(sample)} for samples in report["rounds"]
        ]
        self.systems = [system for system in (OURS, *PEERS, NULL) if system in self.rounds[0]]
        self.peers = [peer for peer in PEERS if peer in self.systems]

    def includes(self, sample):
        """Kafka always runs with its own Java client, also where it is compared with Millrace's C++ client."""
        load = self.load.in_java if sample["system"] in (KAFKA_SYNCED, KAFKA_DEFAULT) else self.load
        return sample["load"] == load.name

    def values(self, system, field):
        return [samples[system][field] for samples in self.rounds]

    def median(self, system, field):
        return statistics.median(self.values(system, field))

    def ratios(self, system, other, field):
        """Divides within each round. A short turn can use less CPU than the kernel counts, and then has no ratio."""
        pairs = zip(self.values(system, field), self.values(other, field), strict=True)
        return [value / divisor for value, divisor in pairs if divisor]

    def speedups(self, system, other):
        """Above 1, `system` is faster: it takes more events a second, or has the lower median for a lone event."""
        if self.load.lone:
            return self.ratios(other, system, "p50_ms")
        return self.ratios(system, other, "events_per_second")

    def share_of_null(self):
        return statistics.median(self.speedups(OURS, NULL))

    def share_of_disk(self):
        """The share of the disk's write speed. For a lone event, the share of its latency that one sync takes."""
        if self.load.lone:
            return self.limits["fdatasync_4k_p50_us"] / 1e3 / self.median(OURS, "p50_ms")
        return self.median(OURS, "disk_mb_per_second") / self.limits["direct_write_mb_s"]

    def bound(self):
        """Names what limits Millrace."""
        null, disk = self.share_of_null(), self.share_of_disk()
        if null >= BOUND_SHARE:
            return "client"
        if disk >= BOUND_SHARE:
            return "disk"
        # A lone event waits for the client and for the disk, one after the other.
        if self.load.lone and null + disk >= BOUND_SHARE:
            return "client and disk"
        return SERVER


def results_of(report):
    measured = {sample["load"] for sample in report["rounds"][0]}
    return [Results(report, load) for load in LOADS if load.name in measured]


def add_figures(report, figures):
    """Adds the figures of each round. The target for a durable peer applies only where the server is the bound."""
    for results in results_of(report):
        load, title = results.load, results.load.title
        for system in results.systems:
            for value in results.values(system, "p50_ms" if load.lone else "events_per_second"):
                figures.add(SCENARIO, f"{load.unit}, {system}; {title}", value)
        for value in results.speedups(OURS, NULL):
            figures.add(SCENARIO, f"speed relative to {NULL}; {title}", value)
        figures.add(SCENARIO, f"share of the disk; {title}", results.share_of_disk())
        for peer in results.peers:
            if peer == KAFKA_DEFAULT:
                target = {"at_least": 1}
            else:
                target = {"at_least": TARGET} if results.bound() == SERVER else {}
            for value in results.speedups(OURS, peer):
                figures.add(SCENARIO, f"speed relative to {peer}; {title}", value, **target)
            for value in results.ratios(peer, OURS, "server_us"):
                figures.add(SCENARIO, f"server CPU of {peer} / Millrace's; {title}", value)
    for when, sizes in report["resident_bytes"].items():
        for product, size in sizes.items():
            figures.add(SCENARIO, f"resident MB {when}, {product}", size / 1e6)


def ratio_table(everything, ratios):
    rows = [
        [results.load.title, *(spread(ratios(results, peer)) if peer in results.peers else "" for peer in PEERS)]
        for results in everything
    ]
    return table(["load", *PEERS], rows)


def bound_table(everything):
    rows = [
        [
            results.load.title,
            results.bound(),
            spread(results.speedups(OURS, NULL)),
            number(results.share_of_disk()),
            *(number(results.median(OURS, field)) for field in ("client_cores", "server_cores")),
        ]
        for results in everything
    ]
    heads = ["load", "bound", "speed relative to the null server", "share of the disk"]
    return table([*heads, "client's cores", "server's cores"], rows)


DETAILS = {
    "p50_ms": "p50, ms",
    "p99_ms": "p99, ms",
    "server_us": "server CPU per event, us",
    "client_us": "client CPU per event, us",
    "disk_mb_per_second": "disk, MB/s",
    "disk_bytes_per_event": "disk, bytes per event",
    "others_share": "others' share of the CPU",
}


def detail_table(results):
    rows = [
        [system, spread(results.values(system, "events_per_second"))]
        + [number(results.median(system, field)) for field in DETAILS]
        for system in results.systems
    ]
    return table(["system", "events/s", *DETAILS.values()], rows)


def memory_table(resident):
    products = list(next(iter(resident.values())))
    rows = [[when, *(number(sizes[name] / 1e6) for name in products)] for when, sizes in resident.items()]
    return table(["resident memory, MB", *products], rows)


def warnings(report):
    if len(report["rounds"]) < ROUNDS_MIN:
        yield f"**This run has fewer than {ROUNDS_MIN} rounds, so its figures are only rough.**"
    others = statistics.median(sample["others_share"] for samples in report["rounds"] for sample in samples)
    if others > OTHERS_SHARE_MAX:
        yield f"**Other work used {others:.0%} of the processors, so these figures are not reliable.**"


def markdown(report):
    everything = results_of(report)
    limits = report["machine"]["limits"]
    rounds = len(report["rounds"])
    options = f" with `{report['options']}`" if report["options"] else ""
    parts = [
        "# Figures of Millrace, Pravega and Kafka",
        "`tests/bench/peers_bench.py` writes this page; `docs/peers.md` explains the method. "
        "Each figure is the median of the rounds, with the lowest and the highest round in brackets.",
        f"{report['version']}{options}, {report['date']}: {machine_text(report['machine'])}. "
        f"The disk writes {number(limits['direct_write_mb_s'])} MB/s, and syncs 4 KiB in "
        f"{number(limits['fdatasync_4k_p50_us'])} us. Rounds: {rounds}, with about {report['seconds']:g} s for each "
        "measurement.",
        *warnings(report),
        "## Speed",
        "Millrace's events a second, divided by the peer's. For a lone event, the peer's median latency divided by "
        "Millrace's. Above 1, Millrace is faster. Millrace and Pravega get the same client, which the row names. Kafka "
        "gets its own Java client in every row.",
        ratio_table(everything, lambda results, peer: results.speedups(OURS, peer)),
        "## Server CPU",
        "The peer's CPU time per event, divided by Millrace's. Above 1, Millrace needs less.",
        ratio_table(everything, lambda results, peer: results.ratios(peer, OURS, "server_us")),
        "## Memory",
        memory_table(report["resident_bytes"]),
        "## Bottlenecks",
        "The null server acknowledges at once and stores nothing, so it shows what the client can do. The share of "
        "the disk is the rate of writes relative to the disk's highest; for a lone event, it is one sync relative to "
        f"the latency. The client or the disk counts as the bound when its figure is at least {BOUND_SHARE}.",
        bound_table(everything),
        "The next table gives the null server's speed relative to each peer. With this client, no server can get far "
        "above these ratios.",
        ratio_table(everything, lambda results, peer: results.speedups(NULL, peer)),
        "## All figures",
    ]
    for results in everything:
        title = results.load.title
        parts += [f"### {title[0].upper()}{title[1:]}", detail_table(results)]
    return "\n\n".join(parts) + "\n"
