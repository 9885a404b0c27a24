// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import io.netty.buffer.ByteBuf;
import io.netty.buffer.ByteBufUtil;
import io.netty.buffer.Unpooled;
import java.util.List;
import java.util.Random;
import org.junit.After;
import org.junit.Test;

public class CompressedBlocksTest {
    private final CompressedBlocks blocks = new CompressedBlocks();

    @After
    public void close() {
        blocks.close();
    }

    private ByteBuf written(byte[] plain) {
        ByteBuf wire = Unpooled.buffer();
        blocks.write(Unpooled.wrappedBuffer(plain), wire);
        assertTrue(wire.readableBytes() <= CompressedBlocks.bytesMax(plain.length));
        return wire;
    }

    @Test
    public void blocksMayArriveInAnyPieces() {
        Random random = new Random(1);
        for (int size : List.of(1, 100, 32_768, 32_769, 200_000)) {
            for (int randomBytes : List.of(0, size / 2, size)) {
                byte[] plain = new byte[size];
                for (int at = 0; at < randomBytes; ++at) plain[at] = (byte) random.nextInt();
                ByteBuf wire = written(plain);
                assertTrue(wire.readableBytes() < randomBytes + 40 + size / 20);
                ByteBuf arrived = Unpooled.buffer();
                while (wire.isReadable()) {
                    arrived.writeBytes(wire, Math.min(wire.readableBytes(), 1 + random.nextInt(7)));
                    blocks.read(arrived);
                    if (!wire.isReadable()) blocks.read(arrived);
                }
                assertFalse(arrived.isReadable());
                assertEquals(Unpooled.wrappedBuffer(plain), blocks.received().readSlice(size));
            }
        }
    }

    @Test
    public void shortBytesGoPlain() {
        assertEquals("000200020102", ByteBufUtil.hexDump(written(new byte[] {1, 2})));
    }

    @Test
    public void refusesMalformedAndDamagedBlocks() {
        ByteBuf good = written(new byte[1000]);
        int last = good.readableBytes() - 1;
        for (ByteBuf bad : List.of(
                Unpooled.copyShort(0, 0),
                Unpooled.copyShort(2, 1),
                Unpooled.copyShort(1, 32_769),
                good.copy().setShort(2, 999),
                good.copy().setShort(2, 1001),
                good.copy().setByte(last, ~good.getByte(last)))) {
            assertThrows(MillraceException.class, () -> blocks.read(bad));
        }
        assertFalse(blocks.received().isReadable());
    }
}
