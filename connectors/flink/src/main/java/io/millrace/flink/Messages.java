// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.api.connector.source.SourceEvent;

/**
 * The events between readers and enumerator.
 *
 * <p>The enumerator sends only in answer to a report. An event that reaches a finished task fails the job, and after a
 * stop with a savepoint only the readers know that their tasks are about to finish.
 */
final class Messages {
    private Messages() {}

    /**
     * The enumerator's answer to a reader's registration. Only now has the reader all its restored splits, because a
     * HybridSource adds them after the start.
     *
     * @param partitionStarts those of the position at which the job began
     */
    record RollCall(List<Long> partitionStarts) implements SourceEvent {}

    /** A reader's first report. It reads none of the restored splits, but keeps them in its state until the answer. */
    record Hello(List<Split> restored) implements SourceEvent {}

    /** These splits are read to their end. Flink may lose this event, so the reader keeps them in its state. */
    record Finished(List<Split> splits) implements SourceEvent {}

    /** The reader has stopped these splits at the barrier of a checkpoint, which is now complete. */
    record HandedOver(long checkpoint, List<Split> splits) implements SourceEvent {}

    /** The reader's state in a checkpoint, for a source with a bookmark. It gets no answer. */
    record Snapshot(long checkpoint, List<Split> splits) implements SourceEvent {}

    /** A checkpoint is complete. */
    record Completed(long checkpoint) implements SourceEvent {}

    /** Tells how far a split has come, in ascending order. */
    enum Milestone {
        NONE,
        /** The split is at the stream's tail and has had no event, so it has no watermark. */
        QUIET,
        /** The reader has had time to emit a watermark for the first events of all its splits. */
        FLOWING,
        /** The reader has also reached an offset that was the stream's tail after it got the split. */
        CAUGHT_UP
    }

    /** The milestones that splits have newly reached, by segment id. */
    record Progress(Map<Long, Milestone> reached, double meanEventBytes) implements SourceEvent {}

    /** Watermark alignment has paused a split of this reader, and may pause all of them. */
    record Paused() implements SourceEvent {}

    /**
     * The enumerator's answer.
     *
     * @param welcome the enumerator has taken over the restored splits
     * @param release the finished segments that need no longer hold the watermark back
     * @param quiet all finished segments that hold the watermark back only for quiet successors
     * @param forget the finished segments whose end is in a completed checkpoint
     * @param handOver all segments that the reader should hand over at a barrier
     * @param taken the segments whose hand-over the enumerator has received
     */
    record Orders(
            boolean welcome,
            List<Long> release,
            Set<Long> quiet,
            List<Long> forget,
            Set<Long> handOver,
            List<Long> taken)
            implements SourceEvent {}

    /** The bytes of the segments that no reader has yet. The first subtask adds them to its metrics. */
    record Unassigned(long bytes, double meanEventBytes) implements SourceEvent {}
}
