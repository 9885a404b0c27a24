// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.function.BiFunction;
import java.util.zip.CRC32C;
import org.apache.flink.core.io.SimpleVersionedSerializer;

/** The bytes that the connector keeps in checkpoints: docs/formats/flink.md. */
final class Formats {
    static final SimpleVersionedSerializer<Split> SPLIT =
            new Checked<>(2, Formats::write, (in, version) -> split(in, version, true));

    static final SimpleVersionedSerializer<Planner.State> ENUMERATOR = new Checked<>(
            2,
            (out, state) -> {
                write(out, state.stream());
                write(out, state.waiting());
                write(out, state.assigned());
                write(out, state.ends());
                if (!state.mark().isEmpty() || !state.partitionStarts().isEmpty()) write(out, state.mark());
                for (long start : state.partitionStarts()) out.writeLong(start);
            },
            (in, version) -> new Planner.State(
                    text(in),
                    splits(in, version),
                    splits(in, version),
                    splits(in, version),
                    in.hasRemaining() ? text(in) : "",
                    partitionStarts(in)));

    static final SimpleVersionedSerializer<TransactionCommitter.Prepared> TRANSACTION = new Checked<>(
            2,
            (out, prepared) -> {
                write(out, prepared.stream());
                out.writeLong(prepared.id().getMostSignificantBits());
                out.writeLong(prepared.id().getLeastSignificantBits());
                out.writeLong(prepared.events());
                out.writeLong(prepared.size());
            },
            (in, version) -> new TransactionCommitter.Prepared(
                    text(in), new UUID(in.getLong(), in.getLong()), in.getLong(), version < 2 ? -1 : in.getLong()));

    static final SimpleVersionedSerializer<Attempt> WRITER = new Checked<>(
            1,
            (out, attempt) -> {
                write(out, attempt.stream());
                out.writeLong(attempt.tag());
                if (attempt.prepared() == null) return;
                out.writeLong(attempt.prepared().getMostSignificantBits());
                out.writeLong(attempt.prepared().getLeastSignificantBits());
            },
            (in, version) -> new Attempt(
                    text(in), in.getLong(), in.hasRemaining() ? new UUID(in.getLong(), in.getLong()) : null));

    private Formats() {}

    private interface Writer<T> {
        void write(DataOutputStream out, T value) throws IOException;
    }

    private record Checked<T>(int newest, Writer<T> writer, BiFunction<ByteBuffer, Integer, T> reader)
            implements SimpleVersionedSerializer<T> {
        @Override
        public int getVersion() {
            return newest;
        }

        @Override
        public byte[] serialize(T value) throws IOException {
            ByteArrayOutputStream bytes = new ByteArrayOutputStream();
            DataOutputStream out = new DataOutputStream(bytes);
            writer.write(out, value);
            out.writeInt(checksum(bytes.toByteArray(), bytes.size()));
            return bytes.toByteArray();
        }

        @Override
        public T deserialize(int version, byte[] bytes) throws IOException {
            if (version < 1 || version > newest) {
                throw new IOException("the state of the Millrace connector has version " + version
                        + ", and this connector reads only up to version " + newest + ". Use a newer connector");
            }
            try {
                int length = bytes.length - Integer.BYTES;
                require(length >= 0 && ByteBuffer.wrap(bytes).getInt(length) == checksum(bytes, length));
                ByteBuffer in = ByteBuffer.wrap(bytes, 0, length);
                T value = reader.apply(in, version);
                require(!in.hasRemaining());
                return value;
            } catch (BufferUnderflowException | IllegalArgumentException damage) {
                throw new IOException("the state is damaged, or belongs to another connector than Millrace's", damage);
            }
        }
    }

    static int checksum(byte[] bytes, int length) {
        CRC32C crc = new CRC32C();
        crc.update(bytes, 0, length);
        return (int) crc.getValue();
    }

    private static void require(boolean valid) {
        if (!valid) throw new IllegalArgumentException("a wrong checksum or an impossible value");
    }

    private static void write(DataOutputStream out, String text) throws IOException {
        byte[] bytes = text.getBytes(UTF_8);
        out.writeInt(bytes.length);
        out.write(bytes);
    }

    private static void write(DataOutputStream out, List<Split> splits) throws IOException {
        out.writeInt(splits.size());
        for (Split split : splits) write(out, split);
    }

    private static void write(DataOutputStream out, Split split) throws IOException {
        out.writeLong(split.id());
        out.writeDouble(split.low());
        out.writeDouble(split.high());
        out.writeLong(split.offset());
        out.writeLong(split.end());
        out.writeInt(split.history());
        out.writeByte(split.kind().ordinal());
        out.writeBoolean(split.successors() != null);
        if (split.successors() != null) write(out, split.successors());
    }

    private static int count(ByteBuffer in) {
        int count = in.getInt();
        require(count >= 0 && count <= in.remaining());
        return count;
    }

    private static String text(ByteBuffer in) {
        byte[] bytes = new byte[count(in)];
        in.get(bytes);
        return new String(bytes, UTF_8);
    }

    private static List<Long> partitionStarts(ByteBuffer in) {
        List<Long> starts = new ArrayList<>();
        while (in.hasRemaining()) starts.add(in.getLong());
        require(starts.stream().allMatch(start -> start >= 0));
        return starts;
    }

    private static List<Split> splits(ByteBuffer in, int version) {
        List<Split> splits = new ArrayList<>();
        for (int left = count(in); left > 0; --left) splits.add(split(in, version, false));
        return splits;
    }

    private static Split split(ByteBuffer in, int version, boolean mayBeFinished) {
        long id = in.getLong();
        double low = in.getDouble();
        double high = in.getDouble();
        long offset = in.getLong();
        long end = in.getLong();
        int history = version >= 2 ? in.getInt() : 0;
        int kind = Byte.toUnsignedInt(in.get());
        byte finished = in.get();
        require(id >= 0 && (int) id >= 0 && 0 <= low && low < high && high <= 1 && 0 <= offset && offset <= end);
        require(kind < Split.Kind.values().length && (finished == 0 || finished == 1 && mayBeFinished));
        List<Split> successors = finished == 1 ? splits(in, version) : null;
        return new Split(id, low, high, offset, end, Split.Kind.values()[kind], successors, history);
    }
}
