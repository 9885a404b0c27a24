// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.github.luben.zstd.ZstdCompressCtx;
import com.github.luben.zstd.ZstdDecompressCtx;
import com.github.luben.zstd.ZstdException;
import io.netty.buffer.ByteBuf;
import io.netty.buffer.Unpooled;

/**
 * Carries the bytes of a connection in blocks, of which each may be compressed (docs/protocol/wire.md). Only this class
 * needs zstd-jni. One thread at a time.
 */
final class CompressedBlocks implements AutoCloseable {
    static final int BLOCK_BYTES_MAX = 32 << 10;

    private static final int HEAD_BYTES = 4;
    /** More than zstd adds to a block that does not shrink. */
    private static final int GROWTH_BYTES_MAX = 1024;
    /** Only a rare, large reply needs a larger buffer. */
    private static final int KEPT_BYTES_MAX = 2 << 20;

    private final ZstdCompressCtx compressor = new ZstdCompressCtx().setLevel(1).setChecksum(true);
    private final ZstdDecompressCtx expander = new ZstdDecompressCtx();
    private final byte[] plain = new byte[BLOCK_BYTES_MAX];
    private final byte[] stored = new byte[BLOCK_BYTES_MAX + GROWTH_BYTES_MAX];
    private ByteBuf received = Unpooled.buffer();

    /** The most that {@link #write} makes of this many bytes. */
    static int bytesMax(int plainBytes) {
        return plainBytes + (plainBytes / BLOCK_BYTES_MAX + 1) * HEAD_BYTES;
    }

    /** Takes all bytes of {@code from}. They share no block with those of another call. */
    void write(ByteBuf from, ByteBuf to) {
        while (from.isReadable()) {
            int size = Math.min(from.readableBytes(), BLOCK_BYTES_MAX);
            from.readBytes(plain, 0, size);
            int storedSize = Math.min(size, compressor.compressByteArray(stored, 0, stored.length, plain, 0, size));
            to.writeShort(storedSize).writeShort(size).writeBytes(storedSize < size ? stored : plain, 0, storedSize);
        }
    }

    /** The plain bytes that the caller has not read yet. {@link #read} may replace the buffer. */
    ByteBuf received() {
        return received;
    }

    /** Adds the next block of {@code in} to {@link #received}, or returns false if it is incomplete. */
    boolean read(ByteBuf in) {
        if (!received.isReadable() && received.capacity() > KEPT_BYTES_MAX) received = Unpooled.buffer();
        if (in.readableBytes() < HEAD_BYTES) return false;
        int storedSize = in.getUnsignedShort(in.readerIndex());
        int size = in.getUnsignedShort(in.readerIndex() + 2);
        if (storedSize == 0 || storedSize > size || size > BLOCK_BYTES_MAX) throw broken("a malformed block");
        if (in.readableBytes() < HEAD_BYTES + storedSize) return false;
        in.skipBytes(HEAD_BYTES).readBytes(stored, 0, storedSize);
        if (storedSize < size && !expands(storedSize, size)) throw broken("a damaged block");
        received.discardReadBytes().writeBytes(storedSize < size ? plain : stored, 0, size);
        return true;
    }

    @Override
    public void close() {
        compressor.close();
        expander.close();
    }

    private boolean expands(int storedSize, int size) {
        try {
            return expander.decompressByteArray(plain, 0, size, stored, 0, storedSize) == size;
        } catch (ZstdException damaged) {
            return false;
        }
    }

    /** The damage may have happened on the way, so another connection is worth a try. */
    private static MillraceException broken(String what) {
        return new MillraceException(MillraceException.Code.UNAVAILABLE, "received " + what);
    }
}
