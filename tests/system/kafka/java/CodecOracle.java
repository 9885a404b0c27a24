// SPDX-License-Identifier: Apache-2.0

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.regex.Pattern;
import java.util.zip.CRC32C;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.message.ConsumerProtocolAssignment;
import org.apache.kafka.common.message.ConsumerProtocolSubscription;
import org.apache.kafka.common.message.TxnOffsetCommitRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.common.protocol.types.BoundField;
import org.apache.kafka.common.protocol.types.RawTaggedField;
import org.apache.kafka.common.protocol.types.Schema;
import org.apache.kafka.common.protocol.types.Struct;
import org.apache.kafka.common.protocol.types.TaggedFields;
import org.apache.kafka.common.protocol.types.Type;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.common.record.internal.CompressionType;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.MemoryRecordsBuilder;
import org.apache.kafka.common.record.internal.Record;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.ResponseHeader;
import org.xerial.snappy.Snappy;

/**
 * Compares Millrace's codec with Kafka's client on random messages and batches. The arguments are
 * the program of kafka_codec_peer.cc, the number of rounds, and the highest key and code to compare.
 * It prints each version that this client lacks, and then its totals.
 */
public final class CodecOracle {
    private static final HexFormat HEX = HexFormat.of();
    private static final Pattern WORD_START = Pattern.compile("_(.)");
    private static final int BATCH_HEADER_BYTES = 61;

    private final BufferedReader answers;
    private final PrintStream questions;
    private final Random random = new Random();
    private long seed;

    private CodecOracle(Process peer) {
        answers = peer.inputReader();
        questions = new PrintStream(peer.getOutputStream(), true, UTF_8);
    }

    public static void main(String[] arguments) throws Exception {
        Process peer =
                new ProcessBuilder(arguments[0]).redirectErrorStream(true).start();
        try {
            int[] numbers =
                    Arrays.stream(arguments, 1, 4).mapToInt(Integer::parseInt).toArray();
            new CodecOracle(peer).run(numbers[0], numbers[1], numbers[2]);
        } finally {
            peer.destroy();
        }
    }

    private void run(int rounds, int lastKey, int lastCode) throws Exception {
        for (String code : ask("codes").split(" ")) {
            short number = Short.parseShort(code.split(",")[1]);
            if (number <= lastCode) {
                expect("a code", Errors.forCode(number).name() + "," + number, code);
            }
        }
        int versions = 0;
        for (String row : ask("calls").split(" ")) {
            String[] call = row.split(",");
            if (Integer.parseInt(call[1]) > lastKey) {
                break;
            }
            ApiKeys key = ApiKeys.forId(Integer.parseInt(call[1]));
            expect("a call", key.name, call[0]);
            short last = Short.parseShort(call[3]);
            short known = (short) Math.min(last, key.messageType.requestSchemas().length - 1);
            for (short version = Short.parseShort(call[2]); version <= last; version++) {
                if (version > known || key.messageType.requestSchemas()[version] == null) {
                    System.out.println("lacks " + key.name + " " + version);
                    continue;
                }
                versions++;
                for (int round = 0; round < rounds; round++) {
                    request(key, version, known);
                    response(key, version);
                }
            }
        }
        for (int round = 0; round < 4 * rounds; round++) {
            short version = (short) (round % 4);
            consumerData(
                    "subscription", new ConsumerProtocolSubscription(), ConsumerProtocolSubscription.SCHEMAS, version);
            consumerData("assignment", new ConsumerProtocolAssignment(), ConsumerProtocolAssignment.SCHEMAS, version);
        }
        for (int round = 0; round < rounds; round++) {
            for (CompressionType type : CompressionType.values()) {
                batch(type, round, false);
            }
            batch(CompressionType.NONE, round, true);
        }
        System.out.println("agreed on " + versions + " versions and " + 6 * rounds + " batches");
    }

    private String ask(String line) throws IOException {
        questions.println(line);
        return String.valueOf(answers.readLine());
    }

    private void expect(String what, String kafka, String millrace) {
        if (!kafka.equals(millrace)) {
            throw new AssertionError(what + ", seed " + seed + "\nKafka:    " + kafka + "\nMillrace: " + millrace);
        }
    }

    // Millrace skips tagged fields. So it gets each message with them, and must return it without.
    private void request(ApiKeys key, short version, short last) throws Exception {
        seed++;
        Schema[] schemas = key.messageType.requestSchemas();
        Message message = key.messageType.newRequest();
        String body = fill(message, schemas[version], version, false);
        RequestHeader header = new RequestHeader(key, version, "client-" + seed, random.nextInt());
        String expected = String.join(
                " ",
                "" + header.correlationId(),
                header.clientId(),
                // In the last version's fields, those that this version lacks show their defaults.
                print(message, schemas[version]),
                print(message, schemas[last]),
                framed(encode(header.data(), header.headerVersion()) + body));
        if (header.headerVersion() >= 2) {
            header.data().unknownTaggedFields().add(new RawTaggedField(7, bytes()));
        }
        String tagged = fill(key.messageType.newRequest(), schemas[version], version, true);
        expect(
                key + " request " + version,
                expected,
                ask("request " + encode(header.data(), header.headerVersion()) + tagged));
    }

    private void response(ApiKeys key, short version) throws Exception {
        seed++;
        Schema schema = key.messageType.responseSchemas()[version];
        Message message = key.messageType.newResponse();
        String body = fill(message, schema, version, false);
        ResponseHeader header = new ResponseHeader(random.nextInt(), key.responseHeaderVersion(version));
        String head = encode(header.data(), header.headerVersion());
        String tagged = fill(key.messageType.newResponse(), schema, version, true);
        expect(
                key + " response " + version,
                header.correlationId() + " " + print(message, schema) + " " + framed(head + body),
                ask("response " + head + tagged + " " + key.id + " " + version));
    }

    private void consumerData(String name, Message message, Schema[] schemas, short version) throws Exception {
        seed++;
        String bytes = HEX.toHexDigits(version) + fill(message, schemas[version], version, false);
        expect(name + " " + version, print(message, schemas[version]) + " " + bytes, ask(name + " " + bytes));
    }

    /** Gives the message the values of the current seed, and returns its bytes. */
    private String fill(Message message, Schema schema, short version, boolean tags) {
        random.setSeed(seed * 0x9e3779b97f4a7c15L);
        Struct struct = (Struct) invent(schema, "", tags);
        ByteBuffer buffer = ByteBuffer.allocate(struct.sizeOf());
        struct.writeTo(buffer);
        message.read(new ByteBufferAccessor(buffer.flip()), version);
        return encode(message, version);
    }

    private static String encode(Message message, short version) {
        ObjectSerializationCache cache = new ObjectSerializationCache();
        ByteBuffer buffer = ByteBuffer.allocate(message.size(cache, version));
        message.write(new ByteBufferAccessor(buffer), cache, version);
        return HEX.formatHex(buffer.array());
    }

    private static String framed(String hex) {
        return HEX.toHexDigits(hex.length() / 2) + hex;
    }

    private Object invent(Type type, String field, boolean tags) {
        if (type instanceof Schema schema) {
            if (schema.isNullable() && random.nextInt(4) == 0) {
                return null;
            }
            Struct struct = new Struct(schema);
            for (BoundField member : schema.fields()) {
                struct.set(member, invent(member.def.type, member.def.name, tags));
            }
            return struct;
        }
        if (type instanceof TaggedFields) {
            RawTaggedField unknown = new RawTaggedField(300, new byte[] {1, 2, 3});
            return new TreeMap<>(tags ? Map.of(300, unknown) : Map.of());
        }
        if (field.equals("records")) {
            return MemoryRecords.readableRecords(ByteBuffer.wrap(bytes()));
        }
        if (type.isNullable() && random.nextInt(4) == 0) {
            return null;
        }
        if (type.isArray()) {
            Object[] list = new Object[(random.nextInt(7) + 2) / 3];
            Arrays.setAll(list, unused -> invent(type.arrayElementType().get(), field, tags));
            return list;
        }
        return switch (type.toString().replace("COMPACT_", "").replace("NULLABLE_", "")) {
            case "BOOLEAN" -> random.nextBoolean();
            case "INT8" -> (byte) random.nextInt();
            // The code 35 would choose another layout of ApiVersions.
            case "INT16" -> (short) (random.nextInt() | 0x100);
            case "INT32" -> random.nextInt();
            case "INT64" -> random.nextLong();
            case "FLOAT64" -> random.nextDouble();
            case "UUID" -> new Uuid(random.nextLong(), random.nextLong());
            case "STRING" -> text();
            case "BYTES" -> ByteBuffer.wrap(bytes());
            default -> throw new AssertionError(field + " has the unexpected type " + type);
        };
    }

    // Some lengths need two bytes.
    private byte[] bytes() {
        byte[] bytes = new byte[random.nextInt(random.nextInt(12) == 0 ? 700 : 8)];
        random.nextBytes(bytes);
        return bytes;
    }

    private byte[] bytesOrNull() {
        return random.nextInt(5) == 0 ? null : bytes();
    }

    private String text() {
        return HEX.formatHex(bytes()).replace('f', '\u20ac');
    }

    /** Prints the fields that the schema names, as the message's own getters return them. */
    private static String print(Object value, Type type) throws ReflectiveOperationException {
        StringBuilder text = new StringBuilder();
        if (value != null && type instanceof Schema schema) {
            for (BoundField field : schema.fields()) {
                if (!(field.def.type instanceof TaggedFields)) {
                    String getter = WORD_START
                            .matcher(field.def.name)
                            .replaceAll(word ->
                                    "" + Character.toUpperCase(word.group(1).charAt(0)));
                    Object member = value.getClass().getMethod(getter).invoke(value);
                    // Kafka 4.4 has renamed this field.
                    String name = value instanceof TxnOffsetCommitRequestData
                            ? field.def.name.replace("_or_member_epoch", "")
                            : field.def.name;
                    text.append(name + "=" + print(member, field.def.type) + ",");
                }
            }
            return "{" + text + "}";
        }
        if (value instanceof Iterable<?> list) {
            for (Object element : list) {
                text.append(print(element, type.arrayElementType().get()) + ",");
            }
            return "[" + text + "]";
        }
        return print(value);
    }

    private static String print(Object value) {
        if (value instanceof byte[] bytes) {
            return "'" + HEX.formatHex(bytes) + "'";
        } else if (value instanceof ByteBuffer buffer) {
            byte[] bytes = new byte[buffer.remaining()];
            buffer.duplicate().get(bytes);
            return print(bytes);
        } else if (value instanceof MemoryRecords records) {
            return print(records.buffer());
        } else if (value instanceof String text) {
            return print(text.getBytes(UTF_8));
        } else if (value instanceof Uuid id) {
            return "'" + HEX.toHexDigits(id.getMostSignificantBits()) + HEX.toHexDigits(id.getLeastSignificantBits())
                    + "'";
        } else if (value instanceof Double number) {
            return print(Double.doubleToLongBits(number));
        } else if (value instanceof Boolean flag) {
            return flag ? "1" : "0";
        }
        return String.valueOf(value);
    }

    private void batch(CompressionType type, int round, boolean rawSnappy) throws IOException {
        random.setSeed(++seed * 0x9e3779b97f4a7c15L);
        boolean stored = round % 3 == 2;
        boolean appendTime = stored && random.nextBoolean();
        boolean idempotent = random.nextBoolean();
        long offset = stored ? 1 + random.nextLong(1L << 50) : 0;
        MemoryRecordsBuilder builder = MemoryRecords.builder(
                ByteBuffer.allocate(1024),
                RecordBatch.MAGIC_VALUE_V2,
                Compression.of(type).build(),
                appendTime ? TimestampType.LOG_APPEND_TIME : TimestampType.CREATE_TIME,
                offset,
                appendTime ? 99 : -1,
                idempotent ? random.nextLong(1L << 60) : -1,
                (short) (idempotent ? random.nextInt(30000) : -1),
                idempotent ? random.nextInt(1 << 30) : -1,
                idempotent && random.nextBoolean(),
                false,
                random.nextInt(3) - 1);
        // The first round fills several blocks of each compression.
        for (int left = round == 0 ? 1500 : 1 + random.nextInt(20); left > 0; left--) {
            Header[] headers = new Header[random.nextInt(3)];
            Arrays.setAll(headers, unused -> new RecordHeader(text(), bytesOrNull()));
            offset += stored ? random.nextInt(100) : 0;
            // The log's time hides the records' own, so a rebuilt batch has the same size only if those are equal.
            long timestamp = appendTime ? 5 : random.nextLong(1L << 45) - 1;
            builder.appendWithOffset(offset++, timestamp, bytesOrNull(), bytesOrNull(), headers);
        }
        ByteBuffer built = builder.build().buffer();
        byte[] bytes = new byte[built.remaining()];
        built.get(bytes);
        String hex = HEX.formatHex(rawSnappy ? withRawSnappy(bytes) : bytes);

        String[] answer = ask("batch " + hex).split(" ");
        String what = "a batch with " + (rawSnappy ? "raw snappy" : type);
        expect(what, print(!stored) + " " + describe(hex), String.join(" ", Arrays.copyOf(answer, 4)));
        expect(what + ", built again", describe(hex), describe(answer[4]));
        if (type == CompressionType.NONE && !rawSnappy && !appendTime) {
            expect(what + ", byte for byte", hex, answer[4]);
        }
        Record first = read(answer[5]).iterator().next();
        long delta = read(hex).iterator().next().offset() - read(hex).baseOffset();
        expect(what + ", stamped", (5678 + delta) + "@1234", first.offset() + "@" + first.timestamp());
    }

    /** Compresses a batch as librdkafka does, without the framing that Java adds. */
    private static byte[] withRawSnappy(byte[] plain) throws IOException {
        byte[] body = Snappy.compress(Arrays.copyOfRange(plain, BATCH_HEADER_BYTES, plain.length));
        ByteBuffer batch = ByteBuffer.allocate(BATCH_HEADER_BYTES + body.length);
        batch.put(plain, 0, BATCH_HEADER_BYTES).put(body).putInt(8, batch.capacity() - 12);
        batch.put(22, (byte) (plain[22] | CompressionType.SNAPPY.id));
        CRC32C checksum = new CRC32C();
        checksum.update(batch.array(), 21, batch.capacity() - 21);
        return batch.putInt(17, (int) checksum.getValue()).array();
    }

    private static RecordBatch read(String hex) {
        RecordBatch batch = MemoryRecords.readableRecords(ByteBuffer.wrap(HEX.parseHex(hex)))
                .firstBatch();
        batch.ensureValid();
        return batch;
    }

    private static String describe(String hex) {
        RecordBatch batch = read(hex);
        StringBuilder records = new StringBuilder();
        long valueBytes = 0;
        long largest = 0;
        long latest = -1;
        boolean lacksKey = false;
        for (Record record : batch) {
            valueBytes += Math.max(0, record.valueSize());
            largest = Math.max(largest, record.sizeInBytes());
            latest = Math.max(latest, record.timestamp());
            lacksKey |= !record.hasKey();
            records.append(record.offset() - batch.baseOffset()).append(',').append(record.timestamp());
            records.append(',').append(print(record.key())).append(',').append(print(record.value()));
            for (Header header : record.headers()) {
                records.append(',').append(print(header.key())).append('=').append(print(header.value()));
            }
            records.append(';');
        }
        String flags = print(batch.timestampType() == TimestampType.LOG_APPEND_TIME)
                + print(batch.isTransactional())
                + print(batch.isControlBatch());
        return String.format(
                "%s,%s,%s,%s,%s,%s,%s,%s,%s,%s %s,%s,%s,%s %s",
                batch.baseOffset(),
                batch.lastOffset() - batch.baseOffset(),
                batch.countOrNull(),
                batch.partitionLeaderEpoch(),
                batch.compressionType().name,
                flags,
                batch.maxTimestamp(),
                batch.producerId(),
                batch.producerEpoch(),
                batch.baseSequence(),
                valueBytes,
                largest,
                latest,
                print(lacksKey),
                records);
    }
}
