// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * The frame of a record (docs/formats/topics.md). Its <i>head</i> is all that precedes the value, and counts as eight
 * positions of its segment. Any thread.
 */
final class RecordFrames {
    static final int TYPE = 1;
    /** A store takes no larger frame, apart from its type and length. */
    static final int REST_BYTES_MAX = 8 << 20;

    private static final int VERSION = 1;
    /** The version, the timestamp, the lengths of key and value, and the number of headers. */
    static final int FIXED_BYTES = 1 + 8 + 4 + 4 + 4;

    private static final int KEY_LENGTH_AT = Event.HEADER_BYTES + 1 + 8;
    private static final int VALUE_LENGTH_AT = KEY_LENGTH_AT + 4;
    private static final int HEADERS_AT = VALUE_LENGTH_AT + 4;
    /** A record of a Kafka producer can be larger than one of ours, because its headers grow in our frame. */
    private static final int READ_BYTES_MAX = 32 << 20;

    private RecordFrames() {}

    /** Returns the frame without its type and length, or null if a store would not take it. */
    static byte @Nullable [] encode(EventRecord record, long timestamp) {
        return encode(record, timestamp, REST_BYTES_MAX);
    }

    static MillraceException tooLarge() {
        return MillraceException.invalid("an event with its key and headers has more than 8 MiB, which a topic refuses"
                + " because Kafka's consumers get no more. Split the event, or write it to a plain stream");
    }

    static byte @Nullable [] encode(EventRecord record, long timestamp, int bytesMax) {
        List<byte[]> names = record.headers().isEmpty()
                ? List.of()
                : record.headers().stream()
                        .map(header -> header.name().getBytes(UTF_8))
                        .toList();
        long size = FIXED_BYTES + sizeOf(record.key()) + sizeOf(record.value());
        for (int i = 0; i < names.size(); ++i) {
            size += 8 + sizeOf(names.get(i)) + sizeOf(record.headers().get(i).value());
        }
        if (size > bytesMax) return null;
        ByteBuffer out = ByteBuffer.allocate((int) size).put((byte) VERSION).putLong(timestamp);
        out.putInt(lengthOf(record.key())).putInt(lengthOf(record.value())).putInt(names.size());
        put(out, record.key());
        for (int i = 0; i < names.size(); ++i) {
            byte[] value = record.headers().get(i).value();
            out.putInt(names.get(i).length).put(names.get(i)).putInt(lengthOf(value));
            put(out, value);
        }
        put(out, record.value());
        return out.array();
    }

    /** Returns the size of the head at this offset, or -1 unless a whole and valid one lies before {@code end}. */
    static int headSize(byte[] bytes, int offset, int end) {
        if (end - offset < Event.HEADER_BYTES + FIXED_BYTES || bytes[offset + Event.HEADER_BYTES] != VERSION) return -1;
        int rest = Block.intAt(bytes, offset + 4);
        int key = Block.intAt(bytes, offset + KEY_LENGTH_AT);
        int value = Block.intAt(bytes, offset + VALUE_LENGTH_AT);
        int headers = Block.intAt(bytes, offset + HEADERS_AT);
        if (rest > READ_BYTES_MAX || key < -1 || value < -1 || headers < 0) return -1;
        if (ByteBuffer.wrap(bytes).getLong(offset + Event.HEADER_BYTES + 1) < EventRecord.NO_TIMESTAMP) return -1;
        long at = (long) offset + Event.HEADER_BYTES + FIXED_BYTES + Math.max(key, 0);
        // Each header has a name, and then a value that may be null.
        for (long part = 0; part < 2L * headers; ++part) {
            if (at + 4 > end) return -1;
            int length = Block.intAt(bytes, (int) at);
            if (length < -(part & 1)) return -1;
            at += 4L + Math.max(length, 0);
        }
        boolean fits = at <= end && at - offset + Math.max(value, 0) == (long) Event.HEADER_BYTES + rest;
        return fits ? (int) (at - offset) : -1;
    }

    /** The frame at this offset is whole, and has passed headSize(). */
    static EventRecord decode(byte[] bytes, int offset) {
        ByteBuffer in = ByteBuffer.wrap(bytes).position(offset + Event.HEADER_BYTES + 1);
        long timestamp = in.getLong();
        int keyLength = in.getInt();
        int valueLength = in.getInt();
        int count = in.getInt();
        byte[] key = take(in, keyLength);
        List<EventRecord.Header> headers = count == 0 ? List.of() : new ArrayList<>(count);
        for (int i = 0; i < count; ++i) {
            headers.add(new EventRecord.Header(new String(take(in, in.getInt()), UTF_8), take(in, in.getInt())));
        }
        return new EventRecord(key, take(in, valueLength), headers, timestamp);
    }

    /** The frame begins at this offset, without its type and length. */
    static byte @Nullable [] keyOf(byte[] bytes, int offset) {
        int length = Block.intAt(bytes, offset + KEY_LENGTH_AT - Event.HEADER_BYTES);
        return take(ByteBuffer.wrap(bytes).position(offset + FIXED_BYTES), length);
    }

    static long sizeOf(byte @Nullable [] bytes) {
        return Math.max(lengthOf(bytes), 0);
    }

    private static int lengthOf(byte @Nullable [] bytes) {
        return bytes == null ? -1 : bytes.length;
    }

    private static void put(ByteBuffer out, byte @Nullable [] bytes) {
        if (bytes != null) out.put(bytes);
    }

    private static byte @Nullable [] take(ByteBuffer in, int length) {
        if (length < 0) return null;
        byte[] bytes = new byte[length];
        in.get(bytes);
        return bytes;
    }
}
