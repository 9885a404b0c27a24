// SPDX-License-Identifier: Apache-2.0

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.Field;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.record.internal.BaseRecords;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;
import org.apache.kafka.common.requests.ResponseHeader;

/**
 * Translates between JSON and frames with Kafka's own codec, a line at a time. A line has `call` and `version`, and
 * either a `request` to encode, whose missing fields keep their defaults, or a `response` to decode. Bytes are Base64.
 * The first line of the output names the error codes.
 */
public final class Translator {
    private static final ObjectMapper JSON = new ObjectMapper();

    private Translator() {}

    public static void main(String[] arguments) throws Exception {
        var codes = JSON.createObjectNode();
        for (Errors error : Errors.values()) {
            codes.put(String.valueOf(error.code()), error.name());
        }
        System.out.println(codes);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            JsonNode task = JSON.readTree(line);
            ApiKeys call = List.of(ApiKeys.values()).stream()
                    .filter(one -> one.name.equals(task.get("call").asText()))
                    .findAny()
                    .orElseThrow();
            short version = task.get("version").shortValue();
            System.out.println(
                    task.has("request")
                            ? '"' + encode(call, version, task.get("request")) + '"'
                            : decode(
                                    call,
                                    version,
                                    ByteBuffer.wrap(task.get("response").binaryValue())));
        }
    }

    private static String encode(ApiKeys call, short version, JsonNode fields) throws Exception {
        RequestHeader header = new RequestHeader(call, version, "oracle", 7);
        Message body = (Message) convert(fields, call.messageType.newRequest().getClass());
        ByteBuffer frame = RequestUtils.serialize(header.data(), header.headerVersion(), body, version);
        byte[] bytes = new byte[frame.remaining()];
        frame.get(bytes);
        return Base64.getEncoder().encodeToString(bytes);
    }

    private static Object decode(ApiKeys call, short version, ByteBuffer frame) throws Exception {
        ResponseHeader.parse(frame, call.responseHeaderVersion(version));
        ApiMessage body = call.messageType.newResponse();
        body.read(new ByteBufferAccessor(frame), version);
        if (frame.hasRemaining()) {
            throw new IllegalStateException("the response to " + call + " has surplus bytes");
        }
        return Class.forName(body.getClass().getName() + "JsonConverter")
                .getMethod("write", body.getClass(), short.class, boolean.class)
                .invoke(null, body, version, true);
    }

    @SuppressWarnings("unchecked")
    private static Object convert(JsonNode node, Type type) throws Exception {
        if (node.isNull()) {
            return null;
        }
        if (node.isArray()) {
            // A list names its elements' type itself, and one of Kafka's keyed collections in its base class.
            Class<?> keyed = type instanceof Class<?> plain ? plain : null;
            var items = keyed == null
                    ? new ArrayList<>()
                    : (Collection<Object>) keyed.getConstructor().newInstance();
            var generic = (ParameterizedType) (keyed == null ? type : keyed.getGenericSuperclass());
            for (JsonNode item : node) {
                items.add(convert(item, generic.getActualTypeArguments()[0]));
            }
            return items;
        }
        Class<?> kind = (Class<?>) type;
        if (kind == BaseRecords.class) {
            return MemoryRecords.readableRecords(ByteBuffer.wrap(node.binaryValue()));
        }
        if (kind == Uuid.class) {
            return Uuid.fromString(node.asText());
        }
        if (!node.isObject()) {
            return JSON.treeToValue(node, kind);
        }
        Object message = kind.getConstructor().newInstance();
        for (Map.Entry<String, JsonNode> given : node.properties()) {
            Field field = kind.getDeclaredField(given.getKey());
            field.setAccessible(true);
            field.set(message, convert(given.getValue(), field.getGenericType()));
        }
        return message;
    }
}
