// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertSame;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import io.millrace.MillraceException.Code;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.Test;

public class StagingTest {
    private static final Segment LOW = new Segment(SegmentId.of(0, 0), new KeyRange(0, 0.5));
    private static final Segment HIGH = new Segment(SegmentId.of(0, 1), new KeyRange(0.5, 1));
    private static final Segment MERGED = new Segment(SegmentId.of(1, 2), KeyRange.ALL);

    private final Staging staging = new Staging(1 << 20, List.of(LOW, HIGH), () -> {});

    private void write(double key, String text) {
        staging.write(key, null, 0, text.getBytes(StandardCharsets.UTF_8), 0, failure -> {}, false);
    }

    private Staging.Slot slot(Segment segment) {
        return staging.slots().stream()
                .filter(slot -> slot.segment.equals(segment))
                .findAny()
                .orElseThrow();
    }

    private static String text(List<Block> blocks) {
        StringBuilder text = new StringBuilder();
        for (Block block : blocks) {
            block.moveTo((key, type, source, offset, length, done) ->
                    text.append(new String(source, offset, length, StandardCharsets.UTF_8)));
        }
        return text.toString();
    }

    @Test
    public void aMergeMovesEachPredecessorsKeysWithItsEvents() {
        write(0.1, "a");
        write(0.9, "A");
        Block low = staging.take(slot(LOW), 1);
        Block high = staging.take(slot(HIGH), 1);
        CompletableFuture<Void> flushed = staging.flush();
        write(0.1, "b");
        staging.replace(slot(LOW), List.of(low), List.of(MERGED));
        write(0.1, "c");
        write(0.9, "B");
        staging.replace(slot(HIGH), List.of(high), List.of(MERGED));
        write(0.9, "C");

        List<Block> blocks = staging.surrender(slot(MERGED));
        assertEquals("abcABC", text(blocks));
        staging.settle(blocks.subList(0, 2), null);
        assertFalse("the flush still waits for A", flushed.isDone());
        staging.settle(blocks.subList(2, blocks.size()), null);
        assertTrue(flushed.isDone());
        assertFalse(staging.hasUnsettled());
    }

    @Test
    public void aScaleMovesALargeEventInOrderAndWithoutACopy() {
        write(0.1, "a");
        write(0.1, "x".repeat(9 << 20));
        write(0.1, "b");
        Block small = staging.take(slot(LOW), 1);
        Block large = staging.take(slot(LOW), 1);
        staging.replace(slot(LOW), List.of(small, large), List.of(MERGED));

        List<Block> blocks = staging.surrender(slot(MERGED));
        assertSame(large, blocks.get(1));
        assertEquals("ab", text(List.of(blocks.get(0), blocks.get(2))));
        staging.settle(blocks, null);
        assertFalse(staging.hasUnsettled());
    }

    @Test
    public void aMoveThatRunsOutOfMemoryCompletesEachEventOnce() {
        List<String> calls = new ArrayList<>();
        staging.write(0.1, null, 0, new byte[0], 0, failure -> calls.add("moved"), false);
        staging.write(0.1, null, 0, new byte[1], 1, failure -> calls.add("left"), false);
        List<Block> blocks = staging.surrender(slot(LOW));
        Block.Sink sink = (key, type, source, offset, length, done) -> {
            if (length > 0) throw new OutOfMemoryError();
            done.done(null);
        };
        assertThrows(OutOfMemoryError.class, () -> blocks.forEach(block -> block.moveTo(sink)));
        staging.settle(blocks, null);
        assertEquals(List.of("moved", "left"), calls);
    }

    @Test
    public void aKeyOnABoundGoesToTheLowerSegment() {
        for (double key : new double[] {0, Math.nextDown(0.5), 0.5, Math.nextUp(0.5), Math.nextDown(1.0)}) {
            write(key, "x");
        }
        assertEquals("xxx", text(staging.surrender(slot(LOW))));
        assertEquals("xx", text(staging.surrender(slot(HIGH))));
    }

    @Test
    public void aCallbackThatThrowsAffectsNoOtherEvent() {
        List<String> calls = new ArrayList<>();
        staging.write(0.1, null, 0, new byte[0], 0, failure -> calls.get(0), false);
        staging.write(0.1, null, 0, new byte[0], 0, failure -> calls.add("second"), false);
        staging.settle(staging.surrender(slot(LOW)), null);
        assertEquals(List.of("second"), calls);
        assertFalse(staging.hasUnsettled());
    }

    @Test
    public void emptyEventsAndFlushesCountAsMemory() {
        int events = 0;
        for (; !staging.isFull(); ++events) {
            write(0.1, "");
            staging.flush();
        }
        assertTrue(events + " events", events < 4000);
    }

    @Test
    public void aFailureReleasesAWaitingWrite() throws InterruptedException {
        while (!staging.isFull()) write(0.1, "x".repeat(1000));
        CompletableFuture<Code> outcome = new CompletableFuture<>();
        Thread thread = new Thread(() -> outcome.complete(assertThrows(
                        MillraceException.class, () -> staging.write(0.1, null, 0, new byte[1], 1, failure -> {}, true))
                .code()));
        thread.start();
        while (thread.isAlive() && thread.getState() != Thread.State.WAITING) Thread.yield();
        staging.fail(new MillraceException(Code.SEALED, "sealed"));
        thread.join();
        assertEquals(Code.SEALED, outcome.getNow(null));
    }
}
