# SPDX-License-Identifier: Apache-2.0
"""Made the samples of b7bb6ece that clients hold. ../README.md says how to run it. No test runs it."""

import hashlib
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from lib.flink import KEYS, Flink, Lines
from lib.harness import Server, run
from lib.http_events import Stream, json_lines
from lib.releases import java_surface
from lib.rest_client import Rest

HERE = Path(__file__).parent
CONNECTORS = Path(sys.argv[1]) / "build/connectors"


def save(name, value):
    (HERE / name).write_text(json.dumps(value, indent=1) + "\n")


def make_http(rest):
    stream = Stream(rest, "events", 2, scope="web")
    writer = stream.writer()

    def append(sequence, **query):
        pairs = [(f"key{key}", f"request {sequence} key{key}") for key in range(8)]
        query |= {"format": "json-lines", "writer": writer, "sequence": sequence}
        stream.append(json_lines(pairs), **query)
        return {"query": query, "body": json_lines(pairs).decode()}

    requests = [append(1)]
    stream.scale(3)
    requests += [append(2), append(3, atomic="true")]
    position = stream.page(limit=13)["position"]
    save("http.json", {"requests": requests, "position": position, "after_the_position": stream.texts(position)})


def make_flink(server, directory):
    flink = Flink(f"{directory}/flink")
    try:
        (HERE / "flink-options.txt").write_text("\n".join(sorted(flink.ask("options", {}))) + "\n")
        lines = Lines(server.controller, "flink", 2)
        lines.write(100)
        # One predecessor of the merge ends at once. Back pressure keeps the source inside the other.
        lines.write(6000, KEYS[:1])
        lines.scale(1)
        lines.write(100)
        # Flink commits only after a checkpoint, and this job takes none but the savepoint.
        options = {"execution.checkpointing.interval": "1d", "execution.checkpointing.min-pause": "1d"}
        cluster = flink.cluster(**{"taskmanager.memory.segment-size": "4kb"})
        job = cluster.start(lines.options | options | {"pause-us": 5000})
        job.wait_for(lambda: (job.metric("in.numRecordsIn") or 0) >= 1500, "the end of the short segment")
        savepoint = job.savepoint()
        job.cancel()
        assert lines.read() == []
        shutil.copytree(savepoint.removeprefix("file:"), HERE / "savepoint", dirs_exist_ok=True)
    finally:
        flink.close()


def main(directory):
    for name, classes in (
        ("java-client.txt", "client/classes/io/millrace"),
        ("flink-classes.txt", "2.3/classes/io/millrace/flink"),
    ):
        (HERE / name).write_text(java_surface(CONNECTORS / classes))
    shutil.copy(HERE / "standalone.conf", HERE / "clients.conf")
    server = Server(f"{directory}/data", "--config", HERE / "clients.conf", "--scaling", "off").start()
    try:
        make_http(Rest(server.http))
        make_flink(server, directory)
        printed = {}
        for what in ("web/events", "flink/in", "flink/out"):
            lines = run("read", what, controller=server.controller).out.split(b"\n")[:-1]
            digest = hashlib.sha256(b"\n".join(sorted(lines))).hexdigest()
            printed[f"read {what}"] = {"lines": len(lines), "sha256_of_sorted": digest}
        save("clients.json", printed)
        server.kill()
    finally:
        server.close()
    subprocess.run(["tar", "--exclude=reserve", "-cJf", HERE / "clients.tar.xz", "-C", directory, "data"], check=True)


with tempfile.TemporaryDirectory() as scratch:
    main(scratch)
