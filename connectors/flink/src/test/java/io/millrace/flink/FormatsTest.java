// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Random;
import java.util.UUID;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.junit.Test;

public class FormatsTest {
    private static final Split NEXT = new Split(1L << 32 | 2, 0, 1, 0, Long.MAX_VALUE, Split.Kind.TAIL, null);
    private static final Split DONE = new Split(1, 0.5, 1, 77, Long.MAX_VALUE, Split.Kind.SMALL, List.of(NEXT));

    /** Savepoints outlive releases, so these bytes must stay readable. */
    @Test
    public void theBytesStayTheSame() throws IOException {
        for (int version = 1; version <= 2; ++version) {
            String next = "0000000100000002" + "0000000000000000" + "3ff0000000000000" + "0000000000000000"
                    + "7fffffffffffffff" + (version == 1 ? "" : "00000000") + "0100";
            String done = "0000000000000001" + "3fe0000000000000" + "3ff0000000000000" + "000000000000004d"
                    + "7fffffffffffffff" + (version == 1 ? "" : "fedcba98") + "0001" + "00000001" + next;
            check(Formats.SPLIT, version, DONE.at(77, version == 1 ? 0 : 0xfedcba98), done);
            check(
                    Formats.ENUMERATOR,
                    version,
                    new Planner.State("s/t", List.of(NEXT), List.of(), List.of()),
                    "00000003732f74" + "00000001" + next + "00000000" + "00000000");
        }
        check(
                Formats.ENUMERATOR,
                2,
                new Planner.State("s/t", List.of(), List.of(), List.of()).withMark("m"),
                "00000003732f74" + "00000000" + "00000000" + "00000000" + "000000016d");
        check(
                Formats.ENUMERATOR,
                2,
                new Planner.State("s/t", List.of(), List.of(), List.of()).withStarts(List.of(0L, 7L)),
                "00000003732f74" + "00000000".repeat(4) + "0000000000000000" + "0000000000000007");
        check(Formats.WRITER, 1, new Attempt("s/t", 3, null), "00000003732f74" + "0000000000000003");
        check(
                Formats.WRITER,
                1,
                new Attempt("s/t", 3, new UUID(1, 2)),
                "00000003732f74" + "0000000000000003" + "0000000000000001" + "0000000000000002");
        check(
                Formats.TRANSACTION,
                1,
                new TransactionCommitter.Prepared("s/t", new UUID(1, 2), 3, -1),
                "00000003732f74" + "0000000000000001" + "0000000000000002" + "0000000000000003");
        check(
                Formats.TRANSACTION,
                2,
                new TransactionCommitter.Prepared("s/t", new UUID(1, 2), 3, 4),
                "00000003732f74" + "0000000000000001" + "0000000000000002" + "0000000000000003" + "0000000000000004");
    }

    private static <T> void check(SimpleVersionedSerializer<T> format, int version, T value, String hex)
            throws IOException {
        byte[] body = HexFormat.of().parseHex(hex);
        byte[] bytes = sealed(body);
        if (version == format.getVersion()) {
            assertEquals(HexFormat.of().formatHex(bytes), HexFormat.of().formatHex(format.serialize(value)));
        }
        assertEquals(value, format.deserialize(version, bytes));
        assertThrows(IOException.class, () -> format.deserialize(format.getVersion() + 1, bytes));
        Random random = new Random(Long.getLong("seed", 0));
        int refused = 0;
        for (int round = 0; round < 1000; ++round) {
            byte[] flipped = bytes.clone();
            flipped[random.nextInt(flipped.length)] ^= (byte) (1 + random.nextInt(255));
            assertThrows(IOException.class, () -> format.deserialize(version, flipped));
            // With a correct checksum, damage must give a value or an IOException.
            int length = random.nextBoolean() ? body.length : random.nextInt(body.length + 4);
            try {
                format.deserialize(version, sealed(Arrays.copyOf(flipped, length)));
            } catch (IOException damage) {
                ++refused;
            }
        }
        assertTrue(refused > 0);
    }

    private static byte[] sealed(byte[] body) {
        return ByteBuffer.allocate(body.length + 4)
                .put(body)
                .putInt(Formats.checksum(body, body.length))
                .array();
    }
}
