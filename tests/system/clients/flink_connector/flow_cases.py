# SPDX-License-Identifier: Apache-2.0
"""Jobs that must not wait for a checkpoint, and the source in a HybridSource. flink_connector_test.py runs them."""

import re
from pathlib import Path

from lib.flink import KEYS
from lib.flink_case import AT_LEAST_ONCE, INTERVAL, NO_PERIODIC, RESTARTS, RESTORE, FlinkCase, shared


class FlowTest(FlinkCase):
    def split_in_four(self, options):
        lines = self.lines()
        job = self.start(lines, AT_LEAST_ONCE | {"parallelism.default": 4} | options)
        lines.write(100)
        lines.check(job)
        lines.scale(4)
        lines.write(1000)
        return lines, job

    def test_a_split_stops_no_key_and_spreads_at_a_barrier(self):
        lines, job = self.split_in_four(NO_PERIODIC)
        lines.check(job)
        self.assertEqual(job.checkpoints()["counts"]["total"], 0)
        # No notification follows a savepoint, so the reader must resume by itself.
        job.savepoint()
        lines.write(200)
        lines.check(job)

        def all_read():
            job.checkpoint()
            lines.write(200)
            lines.check(job)
            return job.metric("in.numRecordsIn", "min")

        job.wait_for(all_read, "every subtask to read", pause_s=0.5)

    def test_without_order_all_subtasks_read_without_checkpoints(self):
        lines, job = self.split_in_four({INTERVAL: None, "scan.key-order": False})
        job.wait_for(lambda: job.metric("in.numRecordsIn", "min"), "every subtask to read")
        lines.scale(1)
        lines.write(100)
        lines.cli("stream", "seal", lines.input)
        job.finish()
        self.assertCountEqual([" ".join(line.split()[:2]) for line in lines.read()], lines.written)

    def test_a_merge_across_subtasks_brings_a_checkpoint_forward(self):
        lines = self.lines(2)
        self.write_through_scales(lines, 1)
        lines.check(self.start(lines, AT_LEAST_ONCE | {INTERVAL: "1000d"}))

    def test_a_job_waits_for_its_server_at_the_start(self):
        server = self.server()
        self.controller = server.controller
        lines = self.lines()
        lines.write(10)
        server.freeze()
        job = self.start(lines, {"timeout": "1 s"})
        log = shared["flink"].log
        job.wait_for(lambda: re.search(f"Retrying: .*{server.controller}", log.read_text()), "a retry")
        server.thaw()
        lines.check(job)

    def test_a_bounded_job_ends_with_its_input(self):
        lines = self.lines(2)
        lines.write(100)
        job = self.start(lines, NO_PERIODIC | {"scan.end": "latest"})
        job.finish()
        lines.check(job)


class HybridTest(FlinkCase):
    def after_a_file(self, segments=1):
        """The file's keys are not the stream's, because Flink keeps no order between two sources."""
        lines = self.lines(segments)
        lines.written = [f"old {number}" for number in range(10)]
        Path(self.path("history")).write_text("\n".join(lines.written))
        lines.options["file"] = self.path("history")
        return lines

    def test_a_savepoint_restores_with_another_parallelism(self):
        lines = self.after_a_file()
        job = self.start(lines)
        self.write_through_scales(lines, 3)
        lines.check(job)
        savepoint = job.savepoint(stop=True)
        self.write_through_scales(lines, 2)
        lines.check(self.start(lines, {RESTORE: savepoint, "parallelism.default": 3}))

    def test_subtasks_without_splits_come_back_after_a_failure(self):
        self.fail_once({})

    def test_one_subtask_fails_alone(self):
        self.fail_once({"no-shuffle": True})

    def fail_once(self, options):
        lines = self.after_a_file()
        job = self.start(lines, RESTARTS | options | {"fail-at": 200, "parallelism.default": 3})
        lines.write(100)
        lines.check(job, counted=not options)
        enough = job.checkpoints()["counts"]["completed"] + 3
        job.wait_for(lambda: job.checkpoints()["counts"]["completed"] >= enough, "checkpoints of the stream")
        lines.write(200)
        lines.check(job, counted=not options)
        self.write_through_scales(lines, 3, 1)
        lines.check(job, counted=not options)
        self.assertEqual(len(job.failures()), 1)

    def test_a_failure_before_the_first_checkpoint_of_the_stream(self):
        lines = self.after_a_file()
        lines.write(len(KEYS))
        options = {"fail-at": 50, "fail-after-checkpoints": 0, "scan.end": "latest"}
        job = self.start(lines, RESTARTS | NO_PERIODIC | options)
        job.finish()
        lines.check(job)
        self.assertIn("the whole job must restart", "".join(job.failures()))

    def test_the_source_sees_the_checkpoint_settings(self):
        lines = self.after_a_file(2)
        self.write_through_scales(lines, 1, 3)
        unaligned = {"execution.checkpointing.unaligned.enabled": True}
        self.assertIn(
            "'scan.key-order': unaligned checkpoints",
            self.start(lines, unaligned | {"to": self.spare(lines)}).failure(),
        )
        lines.check(self.start(lines, AT_LEAST_ONCE | {INTERVAL: None}), in_time=False)

    def spare(self, lines):
        lines.cli("stream", "create", f"{lines.scope}/spare")
        return f"{lines.scope}/spare"
