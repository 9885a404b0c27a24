// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.Position;
import io.millrace.SegmentSpan;
import java.util.ArrayDeque;
import java.util.Comparator;
import java.util.Deque;
import java.util.List;
import java.util.Set;
import org.apache.flink.api.connector.source.SourceEvent;
import org.apache.flink.api.connector.source.SplitEnumerator;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.jspecify.annotations.Nullable;

/** Hands out the spans of a batch job, one at a time and the largest first. Batch jobs keep no order. */
final class BatchEnumerator implements SplitEnumerator<Split, Planner.State> {
    private static final int PLANS_MAX = 5;

    private final SplitEnumeratorContext<Split> context;
    private final Settings settings;
    private final Deque<Split> unread = new ArrayDeque<>();
    private List<Long> partitionStarts = List.of();

    BatchEnumerator(SplitEnumeratorContext<Split> context, Settings settings) {
        this.context = context;
        this.settings = settings;
    }

    /** The spans that a job reads, and the position at which they begin. */
    record Plan(List<SegmentSpan> spans, Position from) {}

    static Plan plan(Settings settings) {
        try (MillraceClient client = settings.connect()) {
            Position from = settings.place(MillraceOptions.START).apply(client);
            // A job that asks for the earliest events has lost none if a truncation moves the head during the plan.
            boolean followsHead = settings.startsAtHead() || settings.get(MillraceOptions.SKIP_TRUNCATED);
            for (int tries = 1; ; ++tries) {
                Position until = settings.place(MillraceOptions.END).apply(client);
                try {
                    return new Plan(client.segments().between(from, until), from);
                } catch (MillraceException failure) {
                    boolean truncated = failure.code() == MillraceException.Code.TRUNCATED;
                    if (!truncated || !followsHead || tries == PLANS_MAX) throw failure;
                    from = client.streams().head(settings.stream());
                }
            }
        }
    }

    @Override
    public void start() {
        if (settings.has(MillraceOptions.BOOKMARK)) {
            throw Settings.invalid(
                    MillraceOptions.BOOKMARK,
                    "a batch job has no checkpoints to publish. Run it in streaming mode with 'scan.end'");
        }
        Plan plan = Outages.atStart(() -> plan(settings));
        partitionStarts = plan.from().partitionStarts();
        plan.spans().stream()
                .sorted(Comparator.comparingLong(span -> span.begin() - span.end()))
                .map(span -> new Split(span.segment().value(), 0, 1, span.begin(), span.end(), Split.Kind.SMALL, null))
                .forEach(unread::add);
    }

    @Override
    public void handleSourceEvent(int subtask, SourceEvent event) {
        if (event instanceof Messages.Hello) {
            context.sendEventToSourceReader(
                    subtask, new Messages.Orders(true, List.of(), Set.of(), List.of(), Set.of(), List.of()));
        } else if (event instanceof Messages.Finished finished) {
            List<Long> ids = finished.splits().stream().map(Split::id).toList();
            context.sendEventToSourceReader(
                    subtask, new Messages.Orders(false, ids, Set.of(), ids, Set.of(), List.of()));
        } else {
            return;
        }
        if (unread.isEmpty()) {
            context.signalNoMoreSplits(subtask);
        } else {
            context.assignSplit(unread.remove(), subtask);
        }
    }

    @Override
    public void addSplitsBack(List<Split> splits, int subtask) {
        splits.forEach(unread::addFirst);
    }

    @Override
    public Planner.State snapshotState(long checkpoint) {
        throw new UnsupportedOperationException("a batch job has no checkpoints");
    }

    @Override
    public void addReader(int subtask) {
        context.sendEventToSourceReader(subtask, new Messages.RollCall(partitionStarts));
    }

    @Override
    public void handleSplitRequest(int subtask, @Nullable String host) {}

    @Override
    public void close() {}
}
