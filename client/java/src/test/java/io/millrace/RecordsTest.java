// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.Assert.assertArrayEquals;
import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNotNull;
import static org.junit.Assert.assertNull;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.UUID;
import org.junit.Test;

public class RecordsTest {
    /** The record of docs/formats/topics.md. */
    static final String FRAME = "000000010000002101" + "00000000000007d0" + "000000010000000200000001" + "6b"
            + "0000000168ffffffff" + "6f6b";

    private static final EventRecord RECORD =
            EventRecord.of("k", "ok".getBytes(UTF_8)).withHeader("h", null).withTimestamp(2000);

    static SegmentReader.Events eventsOf(EventCutter.Run run, long begin) {
        return new SegmentReader.Events(StreamName.parse("s/t"), new SegmentId(0), begin, run);
    }

    @Test
    public void onlyTheServerTurnsATopicsNameIntoAStreams() {
        assertThrows(MillraceException.class, () -> StreamName.parse("kafka/web_orders"));
        assertEquals("_RGbilling", new StreamName("kafka", "_RGbilling").stream());
    }

    @Test
    public void aWritersIdHasTheTagOfThePage() {
        assertEquals(new UUID(0xffffffff4d524b48L, 7), TopicKeys.withHashTag(new UUID(-1, 7)));
    }

    @Test
    public void aRecordHasTheBytesOfThePage() {
        assertArrayEquals(HexFormat.of().parseHex(FRAME.substring(16)), RecordFrames.encode(RECORD, 2000));
        assertNotNull(RecordFrames.encode(EventRecord.of(null, new byte[(8 << 20) - 21]), 0));
        assertNull(RecordFrames.encode(EventRecord.of(null, new byte[(8 << 20) - 20]), 0));
    }

    @Test
    public void aHeadCountsAsEightPositionsWhereverTheValueIsCut() {
        byte[] bytes = HexFormat.of().parseHex("00000000000000026869" + FRAME + FRAME);
        for (int cut : new int[] {3, 9, 10, 49, 50, 51, 90, 91}) {
            EventCutter cutter = new EventCutter();
            EventCutter.Run first = cutter.feed(Arrays.copyOf(bytes, cut));
            assertFalse(cutter.isDamaged());
            assertEquals(cut - 31 * (cut < 49 ? 0 : cut < 90 ? 1 : 2), first.positions() + cutter.pendingPositions());
            List<Event> events = new ArrayList<>();
            eventsOf(first, 0).forEachRemaining(events::add);
            eventsOf(cutter.feed(Arrays.copyOfRange(bytes, cut, bytes.length)), first.positions())
                    .forEachRemaining(events::add);
            assertEquals(
                    List.of(EventRecord.of(null, "hi".getBytes(UTF_8)), RECORD, RECORD),
                    events.stream().map(Event::toRecord).toList());
            assertEquals(
                    List.of(0L, 10L, 20L), events.stream().map(Event::offset).toList());
        }
        EventCutter cutter = new EventCutter();
        cutter.feed(Arrays.copyOf(bytes, 48));
        assertTrue("a store never cuts a head", cutter.isDamaged());
    }

    @Test
    public void gapsMoveTheOffsetsAndTheEndCutsAReply() {
        String gap = "4d52475000000008" + "0000000100000000";
        byte[] reply = HexFormat.of().parseHex(gap + FRAME + FRAME + gap + FRAME + gap);
        SparseRun all = SparseRun.of(reply, Long.MAX_VALUE);
        assertEquals(new SparseRun(reply.length - 16, (3L << 32) + 30), all);
        List<Long> offsets = new ArrayList<>();
        eventsOf(new EventCutter.Run(reply, all.bytes(), 0), 0).forEachRemaining(event -> offsets.add(event.offset()));
        assertEquals(List.of(1L << 32, (1L << 32) + 10, (2L << 32) + 20), offsets);
        assertEquals(new SparseRun(16 + 41, (1L << 32) + 10), SparseRun.of(reply, (1L << 32) + 10));
    }

    @Test
    public void aBinaryKeyHashesAsRawBytes() {
        assertEquals(RoutingHash.of("日本\ufffd"), RoutingHash.of("日本\ufffd".getBytes(UTF_8)), 0);
        // These bytes are invalid as UTF-8, and are the same as those of the text in UTF-16.
        assertEquals(RoutingHash.of("é"), RoutingHash.of(new byte[] {(byte) 0xe9, 0}), 0);
        assertEquals(0.21253126502935138, RoutingHash.of(HexFormat.of().parseHex("ff".repeat(1))), 0);
        assertEquals(0.0037746810698591204, RoutingHash.of(HexFormat.of().parseHex("ff".repeat(15))), 0);
        assertEquals(0.8091057006584426, RoutingHash.of(HexFormat.of().parseHex("ff".repeat(16))), 0);
        assertEquals(0.09292643597422479, RoutingHash.of(HexFormat.of().parseHex("ff".repeat(17))), 0);
    }
}
