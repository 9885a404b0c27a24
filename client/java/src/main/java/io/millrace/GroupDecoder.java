// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import io.netty.buffer.ByteBuf;
import io.netty.buffer.ByteBufInputStream;
import io.netty.buffer.ByteBufUtil;
import io.netty.buffer.Unpooled;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.Function;
import java.util.function.Supplier;

/** Reads the items of docs/formats/reader-group.md, and throws CORRUPT for bad ones. One owner at a time. */
final class GroupDecoder {
    private final ByteBuf in;

    GroupDecoder(byte[] bytes) {
        this(Unpooled.wrappedBuffer(bytes));
    }

    private GroupDecoder(ByteBuf in) {
        this.in = in;
    }

    static MillraceException damaged() {
        return new MillraceException(Code.CORRUPT, "the group's log has a damaged update, or one from a newer client");
    }

    static void require(boolean holds) {
        if (!holds) throw damaged();
    }

    private ByteBuf need(int bytes) {
        require(bytes >= 0 && bytes <= in.readableBytes());
        return in;
    }

    boolean isAtEnd() {
        return !in.isReadable();
    }

    int u8() {
        return need(1).readUnsignedByte();
    }

    boolean bool() {
        return u8() != 0;
    }

    int i32() {
        return need(4).readInt();
    }

    long i64() {
        return need(8).readLong();
    }

    byte[] bytes(int length) {
        return ByteBufUtil.getBytes(need(length).readSlice(length));
    }

    int count() {
        int first = u8();
        return first < 0x80 ? first : (int) more(first & 0x3F, first < 0xC0 ? 1 : 3);
    }

    long compact(boolean signed) {
        int first = u8();
        int prefix = signed ? 3 : 2;
        long value = more(first & 0xFF >> prefix, (1 << (first >> 8 - prefix & 3)) - 1);
        return signed && first >= 0x80 ? ~value : value;
    }

    private long more(long high, int bytes) {
        return bytes == 0 ? high : more(high << 8 | u8(), bytes - 1);
    }

    String text() {
        try {
            return new ByteBufInputStream(in).readUTF();
        } catch (IOException malformed) {
            throw damaged();
        }
    }

    StreamName stream() {
        try {
            return StreamName.parse(text());
        } catch (MillraceException invalid) {
            throw damaged();
        }
    }

    GroupSegment segment() {
        GroupSegment segment = GroupSegment.parse(text());
        if (segment == null) throw damaged();
        return segment;
    }

    private static SegmentId id(long value) {
        require(value >= 0 && (int) value >= 0);
        return new SegmentId(value);
    }

    private GroupUpdate.Range range() {
        double low = Double.longBitsToDouble(i64());
        double high = Double.longBitsToDouble(i64());
        if (low < 0 || high < 0) return GroupUpdate.Range.UNKNOWN;
        require(low <= high && high <= 1);
        return new GroupUpdate.Range(low, high);
    }

    <T, C extends Collection<T>> C list(C into, Supplier<T> element) {
        for (int left = count(); left > 0; --left) into.add(element.get());
        return into;
    }

    <K, V> Map<K, V> map(Map<K, V> into, Supplier<K> key, Function<K, V> value) {
        for (int left = count(); left > 0; --left) {
            K next = key.get();
            into.put(next, value.apply(next));
        }
        return into;
    }

    Map<GroupSegment, Long> offsets() {
        return map(new TreeMap<>(), this::segment, segment -> i64());
    }

    Map<GroupSegment, GroupUpdate.Range> ranges() {
        return map(new TreeMap<>(), this::segment, segment -> range());
    }

    /** Returns the offsets, and adds their ranges to {@code ranges}. */
    Map<GroupSegment, Long> placed(Map<GroupSegment, GroupUpdate.Range> ranges) {
        return map(new TreeMap<>(), this::segment, segment -> {
            ranges.put(segment, range());
            return i64();
        });
    }

    Map<GroupSegment, Set<SegmentId>> futures() {
        return map(new TreeMap<>(), this::segment, segment -> list(new TreeSet<SegmentId>(), () -> id(i64())));
    }

    Map<SegmentId, Long> cut(StreamName stream) {
        require(u8() == 0);
        int version = u8();
        GroupDecoder fields = revisions().get(0);
        require(version <= 1 && fields.stream().equals(stream));
        return fields.map(new TreeMap<>(), () -> id(fields.compact(false)), id -> fields.compact(version == 1));
    }

    GroupDecoder array() {
        return slice(count());
    }

    List<GroupDecoder> object() {
        require(u8() == 0 && u8() == 0);
        return revisions();
    }

    /** Returns at least one revision. Older writers omit later ones, and newer writers add revisions and fields. */
    List<GroupDecoder> revisions() {
        int count = u8();
        require(count > 0);
        List<GroupDecoder> all = new ArrayList<>();
        while (all.size() < count) {
            require(u8() == all.size());
            all.add(slice(i32()));
        }
        return all;
    }

    private GroupDecoder slice(int length) {
        return new GroupDecoder(need(length).readSlice(length));
    }
}
