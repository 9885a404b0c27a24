// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import io.netty.buffer.ByteBuf;
import java.nio.charset.StandardCharsets;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/** The frames of the data port that this client sends and receives (docs/protocol/wire.md). Any thread. */
final class Wire {
    static final int HEADER_BYTES = 8;
    static final int TEXT_MAX = 65_535;
    static final int TOKEN_EXPIRED = 1;
    static final String LIMIT_EXCEEDED = "limit exceeded: ";

    private static final int VERSION_HIGH = 16;
    private static final int VERSION_LOW = 5;
    private static final int HELLO = -127;
    private static final int KEEP_ALIVE = 100;
    private static final int SEGMENT_READ = 10;
    private static final int ID_BYTES = 16;
    /** "MRZ1" behind the versions of a Hello asks for compression, or grants it. */
    private static final int COMPRESSION_MARK = 0x4d525a31;

    private Wire() {}

    /** Writes a request's fields. */
    interface Fields {
        void write(ByteBuf out, long id, String token);
    }

    /** {@code dataBytes} is the size of the request's blob, so that the sender can reserve room. */
    record Request(int type, int dataBytes, Fields fields) {
        void write(ByteBuf out, long id, String token) {
            int payload = out.writeInt(type).writeInt(0).writerIndex();
            fields.write(out, id, token);
            out.setInt(payload - 4, out.writerIndex() - payload);
        }
    }

    sealed interface Reply {
        long id();
    }

    /** A Hello or a KeepAlive. */
    record Sign(long id, boolean compresses) implements Reply {}

    record SetUp(long id, UUID writer, long lastEvent) implements Reply {}

    record Appended(UUID writer, long event, long previous, long id) implements Reply {}

    record Read(long offset, boolean ended, byte[] data, long id) implements Reply {}

    record Info(long id, boolean sealed, long length, long start) implements Reply {}

    record Created(long id, String segment) implements Reply {}

    record Attribute(long id, long value) implements Reply {}

    record Merged(long id) implements Reply {}

    /** The store has truncated a segment, or replaced an attribute. */
    record Done(long id) implements Reply {}

    enum Why {
        WRONG_HOST,
        SEALED,
        NO_SEGMENT,
        TRUNCATED,
        TOKEN,
        UNSUPPORTED,
        /** An event number, offset or attribute is not as expected, because an earlier request arrived late. */
        CONDITION,
        OTHER
    }

    /** {@code number} is the start of a truncated segment, or an error code. */
    record Refusal(long id, Why why, String text, long number) implements Reply {
        MillraceException toError(Endpoint store) {
            String from = "segment store " + store;
            return switch (why) {
                case WRONG_HOST -> MillraceException.moving(from + " does not serve the segment now. " + text);
                case SEALED -> new MillraceException(Code.SEALED, "the segment is sealed");
                case NO_SEGMENT -> new MillraceException(Code.NOT_FOUND, "the segment does not exist");
                case TRUNCATED -> new MillraceException(Code.TRUNCATED, "the segment now begins at offset " + number);
                case UNSUPPORTED -> new MillraceException(Code.UNSUPPORTED, from + " does not offer " + text);
                case CONDITION ->
                    new MillraceException(Code.UNAVAILABLE, from + " has applied an earlier request late");
                case TOKEN, OTHER ->
                    new MillraceException(
                            text.startsWith(LIMIT_EXCEEDED)
                                    ? Code.LIMIT_EXCEEDED
                                    : number == 0 ? Code.INVALID_ARGUMENT : Code.UNAVAILABLE,
                            from + " reports: " + text);
            };
        }
    }

    static Request hello(boolean compress) {
        return new Request(HELLO, 0, (out, id, token) -> {
            out.writeInt(VERSION_HIGH).writeInt(VERSION_LOW);
            if (compress) out.writeInt(COMPRESSION_MARK);
        });
    }

    static Request keepAlive() {
        return new Request(KEEP_ALIVE, 0, (out, id, token) -> {});
    }

    static Request setUp(UUID writer, String segment) {
        return new Request(1, 0, (out, id, token) -> text(uuid(out.writeLong(id), writer), segment, token));
    }

    static Request append(UUID writer, Block block) {
        return new Request(
                4,
                block.bytes,
                (out, id, token) -> uuid(out, writer)
                        .writeInt(block.bytes)
                        .writeInt(block.bytes)
                        .writeBytes(block.data, 0, block.bytes)
                        .writeInt(block.events)
                        .writeLong(block.lastEvent)
                        .writeLong(id));
    }

    /** Appends a part of {@code data} if the segment ends at the same offset. */
    static Request appendAt(UUID writer, long event, byte[] data, int offset, int length) {
        return new Request(
                89,
                length,
                (out, id, token) -> uuid(out, writer)
                        .writeLong(event)
                        .writeLong(offset)
                        .writeInt(length)
                        .writeBytes(data, offset, length)
                        .writeLong(id));
    }

    /** Appends one event if the segment ends at the offset. */
    static Request appendEventAt(UUID writer, long event, long offset, byte[] payload) {
        return new Request(
                5,
                payload.length,
                (out, id, token) -> uuid(out, writer)
                        .writeLong(event)
                        .writeLong(offset)
                        .writeInt(0)
                        .writeInt(payload.length)
                        .writeBytes(payload)
                        .writeLong(id));
    }

    static Request truncate(String segment, long offset) {
        return new Request(
                38, 0, (out, id, token) -> text(text(out.writeLong(id), segment).writeLong(offset), token));
    }

    static Request replaceAttribute(String segment, UUID attribute, long expected, long value) {
        return new Request(
                36,
                0,
                (out, id, token) -> text(
                        uuid(text(out.writeLong(id), segment), attribute)
                                .writeLong(value)
                                .writeLong(expected),
                        token));
    }

    static Request read(String segment, long offset, int length) {
        return new Request(
                9,
                0,
                (out, id, token) -> text(text(out, segment).writeLong(offset).writeInt(length), token)
                        .writeLong(id));
    }

    /** A topic answers with the frames of records. A server without topics ignores the suffix, "MRRE" and version 1. */
    static Request readRecords(String segment, long offset, int length) {
        return readRecords(segment, offset, length, false);
    }

    /** With {@code sparse}, the reader is between two records, and takes a reply with gaps for cleaned ones. */
    static Request readRecords(String segment, long offset, int length, boolean sparse) {
        Request plain = read(segment, offset, length);
        return new Request(plain.type, 0, (out, id, token) -> {
            plain.fields.write(out, id, token);
            out.writeInt(0x4d525245).writeByte(1);
            if (sparse) out.writeByte(1).writeByte(1);
        });
    }

    static Request info(String segment) {
        return new Request(11, 0, (out, id, token) -> text(out.writeLong(id), segment, token));
    }

    static Request attribute(String segment, UUID attribute) {
        return new Request(34, 0, (out, id, token) -> text(uuid(text(out.writeLong(id), segment), attribute), token));
    }

    static Request createTransient(UUID writer, String parent) {
        return new Request(40, 0, (out, id, token) -> text(uuid(out.writeLong(id), writer), parent, token));
    }

    /** Merges only if the target's attribute is {@code expected}, and then sets it to {@code value}. */
    static Request merge(String target, String source, UUID attribute, long expected, long value) {
        int replaceIfEqual = 4;
        return new Request(
                58,
                0,
                (out, id, token) -> uuid(
                                text(out.writeLong(id), target, source, token).writeInt(1), attribute)
                        .writeByte(replaceIfEqual)
                        .writeLong(value)
                        .writeLong(expected));
    }

    /** Takes the next frame from {@code in}, or returns null if it is incomplete. A bad header fails at once. */
    static @Nullable Reply decode(ByteBuf in) {
        if (in.readableBytes() < HEADER_BYTES) return null;
        int type = in.getInt(in.readerIndex());
        int length = in.getInt(in.readerIndex() + 4);
        if (type < HELLO || type > KEEP_ALIVE) throw malformed("a frame of the unknown type " + type);
        if (length < 0 || length >= (type == SEGMENT_READ ? 1 << 24 : 4 * TEXT_MAX)) {
            throw malformed("a frame of type " + type + " with " + Integer.toUnsignedString(length) + " bytes");
        }
        if (in.readableBytes() - HEADER_BYTES < length) return null;
        try {
            return fields(type, in.skipBytes(HEADER_BYTES).readSlice(length));
        } catch (IndexOutOfBoundsException tooShort) {
            throw malformed("an incomplete frame of type " + type);
        }
    }

    /** Relies on Java's rule that arguments are evaluated from left to right. */
    private static Reply fields(int type, ByteBuf in) {
        return switch (type) {
            case HELLO -> checkVersions(in.readInt(), in.readInt(), in);
            case KEEP_ALIVE -> new Sign(0, false);
            case 2 -> new SetUp(in.readLong(), uuid(skipText(in)), in.readLong());
            case 7 -> new Appended(uuid(in), in.readLong(), in.readLong(), in.readLong());
            case 8 -> new Refusal(in.skipBytes(ID_BYTES + 8).readLong(), Why.CONDITION, "", -1);
            case SEGMENT_READ ->
                new Read(skipText(in).readLong(), in.skipBytes(1).readBoolean(), blob(in), in.readLong());
            case 12 ->
                new Info(
                        in.readLong(),
                        skipText(in).skipBytes(1).readBoolean(),
                        in.skipBytes(9).readLong(),
                        in.readLong());
            case 21 -> new Created(in.readLong(), readText(in));
            case 35 -> new Attribute(in.readLong(), in.readLong());
            case 37 -> doneIf(in.readLong(), in.readBoolean());
            case 39 -> new Done(in.readLong());
            case 50 -> new Refusal(in.readLong(), Why.WRONG_HOST, reason(skipText(skipText(in))), -1);
            case 51 -> new Refusal(in.readLong(), Why.SEALED, "", -1);
            case 53 -> new Refusal(in.readLong(), Why.NO_SEGMENT, "", -1);
            case 55 -> new Refusal(in.skipBytes(ID_BYTES).readLong(), Why.CONDITION, "", -1);
            case 56 -> truncation(in.readLong(), skipText(in).readLong(), in);
            case 57 -> new Refusal(in.readLong(), Why.UNSUPPORTED, reason(in), -1);
            case 59 -> new Merged(in.readLong());
            case 60 -> new Refusal(in.readLong(), Why.TOKEN, reason(in), in.readInt());
            case 61 -> new Refusal(in.readLong(), Why.OTHER, reason(skipText(in)), in.readInt());
            default -> throw malformed("a frame of the unexpected type " + type);
        };
    }

    private static Reply truncation(long id, long start, ByteBuf in) {
        return new Refusal(id, Why.TRUNCATED, in.isReadable() ? reason(in) : "", start);
    }

    private static Reply doneIf(long id, boolean success) {
        return success ? new Done(id) : new Refusal(id, Why.CONDITION, "", -1);
    }

    private static Reply checkVersions(int high, int low, ByteBuf rest) {
        boolean compresses = rest.isReadable(4) && rest.readInt() == COMPRESSION_MARK;
        if (low <= VERSION_HIGH && high >= VERSION_LOW) return new Sign(0, compresses);
        throw new MillraceException(Code.UNSUPPORTED, "it speaks versions " + low + " to " + high + " of the protocol");
    }

    static MillraceException malformed(String what) {
        return new MillraceException(Code.PROTOCOL, "received " + what);
    }

    private static byte[] blob(ByteBuf in) {
        int length = in.readInt();
        if (length < 0 || length > in.readableBytes()) throw malformed("data that does not fit into its frame");
        byte[] data = new byte[length];
        in.readBytes(data);
        return data;
    }

    /** Names and tokens are ASCII, which needs no conversion to modified UTF-8. */
    private static ByteBuf text(ByteBuf out, String... texts) {
        for (String text : texts) out.writeShort(text.length()).writeCharSequence(text, StandardCharsets.US_ASCII);
        return out;
    }

    private static String readText(ByteBuf in) {
        return in.readSlice(in.readUnsignedShort()).toString(StandardCharsets.UTF_8);
    }

    private static String reason(ByteBuf in) {
        return MillraceException.shown(readText(in).lines().findFirst().orElse(""));
    }

    private static ByteBuf skipText(ByteBuf in) {
        return in.skipBytes(in.readUnsignedShort());
    }

    private static ByteBuf uuid(ByteBuf out, UUID id) {
        return out.writeLong(id.getMostSignificantBits()).writeLong(id.getLeastSignificantBits());
    }

    private static UUID uuid(ByteBuf in) {
        return new UUID(in.readLong(), in.readLong());
    }
}
