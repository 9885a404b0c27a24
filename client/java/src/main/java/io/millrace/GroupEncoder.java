// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.netty.buffer.ByteBuf;
import io.netty.buffer.ByteBufOutputStream;
import io.netty.buffer.ByteBufUtil;
import io.netty.buffer.Unpooled;
import java.io.IOException;
import java.util.Collection;
import java.util.Map;
import java.util.Set;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/** Writes the items of docs/formats/reader-group.md. Each method returns this encoder. One owner at a time. */
final class GroupEncoder {
    private final ByteBuf out = Unpooled.buffer();

    byte[] toBytes() {
        return ByteBufUtil.getBytes(out);
    }

    GroupEncoder u8(int value) {
        out.writeByte(value);
        return this;
    }

    GroupEncoder bool(boolean value) {
        return u8(value ? 1 : 0);
    }

    GroupEncoder i32(int value) {
        out.writeInt(value);
        return this;
    }

    GroupEncoder i64(long value) {
        out.writeLong(value);
        return this;
    }

    GroupEncoder count(int value) {
        if (value < 0x80) return u8(value);
        return value < 0x4000 ? u8(value >> 8 | 0x80).u8(value) : i32(value | 0xC0000000);
    }

    /** After the sign, two bits hold the logarithm of the length. Clamps a value that the encoding cannot hold. */
    GroupEncoder compact(long value, boolean signed) {
        boolean negative = signed && value < 0;
        int prefix = signed ? 3 : 2;
        long bits = Math.min(negative ? ~value : value, -1L >>> prefix);
        int order = 0;
        while (order < 3 && bits >>> (8 << order) - prefix != 0) ++order;
        int width = 8 << order;
        bits |= (long) (order + (negative ? 4 : 0)) << width - prefix;
        for (int shift = width - 8; shift >= 0; shift -= 8) u8((int) (bits >>> shift));
        return this;
    }

    GroupEncoder text(Object value) {
        try {
            new ByteBufOutputStream(out).writeUTF(value.toString());
        } catch (IOException tooLong) {
            throw MillraceException.invalid("a name is longer than 65,535 bytes");
        }
        return this;
    }

    GroupEncoder range(GroupUpdate.Range range) {
        out.writeDouble(range.low()).writeDouble(range.high());
        return this;
    }

    <T> GroupEncoder list(Collection<T> elements, Consumer<T> each) {
        count(elements.size());
        elements.forEach(each);
        return this;
    }

    <K, V> GroupEncoder map(Map<K, V> entries, BiConsumer<K, V> each) {
        count(entries.size());
        entries.forEach(each);
        return this;
    }

    GroupEncoder offsets(Map<GroupSegment, Long> offsets) {
        return map(offsets, (segment, offset) -> text(segment).i64(offset));
    }

    GroupEncoder ranges(Map<GroupSegment, GroupUpdate.Range> ranges) {
        return map(ranges, (segment, range) -> text(segment).range(range));
    }

    GroupEncoder placed(Map<GroupSegment, Long> offsets, Map<GroupSegment, GroupUpdate.Range> ranges) {
        return map(
                offsets,
                (segment, offset) -> text(segment)
                        .range(ranges.getOrDefault(segment, GroupUpdate.Range.UNKNOWN))
                        .i64(offset));
    }

    GroupEncoder futures(Map<GroupSegment, Set<SegmentId>> futures) {
        return map(futures, (segment, predecessors) -> text(segment).list(predecessors, id -> i64(id.value())));
    }

    GroupEncoder cut(StreamName stream, Map<SegmentId, Long> cut) {
        return u8(0).u8(1)
                .revisions(() -> text(stream)
                        .map(cut, (id, offset) -> compact(id.value(), false).compact(offset, true)));
    }

    /** Writes a byte array that {@code contents} fills through another encoder. */
    GroupEncoder array(Consumer<GroupEncoder> contents) {
        GroupEncoder inner = new GroupEncoder();
        contents.accept(inner);
        count(inner.out.readableBytes());
        out.writeBytes(inner.out);
        return this;
    }

    GroupEncoder object(Runnable... revisions) {
        return u8(0).u8(0).revisions(revisions);
    }

    GroupEncoder revisions(Runnable... revisions) {
        u8(revisions.length);
        for (int number = 0; number < revisions.length; ++number) {
            int start = u8(number).i32(0).out.writerIndex();
            revisions[number].run();
            out.setInt(start - 4, out.writerIndex() - start);
        }
        return this;
    }
}
