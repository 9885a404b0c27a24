// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertThrows;

import io.grpc.HandlerRegistry;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Server;
import io.grpc.ServerCall;
import io.grpc.ServerMethodDefinition;
import io.grpc.Status;
import io.grpc.netty.NettyServerBuilder;
import io.millrace.proto.Pb;
import io.millrace.proto.TopicCalls;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.After;
import org.junit.Before;
import org.junit.Rule;
import org.junit.Test;
import org.junit.rules.Timeout;

/** A position without its partitions' starts would make a new reader report deletions that preceded it. */
public class PartitionStartsTest {
    private static final StreamName ORDERS = StreamName.parse("kafka/orders");

    @Rule
    public final Timeout patience = Timeout.seconds(120);

    private volatile Status failure = Status.OK;
    private volatile Duration failureLasts = Duration.ofDays(1);
    private final AtomicLong firstCallAt = new AtomicLong();
    private Server controller;
    private Core core;

    @Before
    public void start() throws IOException {
        controller = NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", 0))
                .fallbackHandlerRegistry(new HandlerRegistry() {
                    @Override
                    public ServerMethodDefinition<?, ?> lookupMethod(String name, String authority) {
                        var method = MethodDescriptor.newBuilder(ControllerChannel.BYTES, ControllerChannel.BYTES)
                                .setType(MethodDescriptor.MethodType.UNARY)
                                .setFullMethodName(name)
                                .build();
                        return ServerMethodDefinition.create(method, (call, headers) -> answer(call));
                    }
                })
                .build()
                .start();
    }

    @After
    public void stop() {
        if (core != null) core.close();
        controller.shutdownNow();
    }

    private ServerCall.Listener<byte[]> answer(ServerCall<byte[], byte[]> call) {
        firstCallAt.compareAndSet(0, System.nanoTime());
        Status status = System.nanoTime() - firstCallAt.get() < failureLasts.toNanos() ? failure : Status.OK;
        byte[] reply = replyTo(call.getMethodDescriptor().getBareMethodName());
        if (reply == null) status = Status.UNIMPLEMENTED;
        if (status.isOk()) {
            call.sendHeaders(new Metadata());
            call.sendMessage(reply);
        }
        call.close(status, new Metadata());
        return new ServerCall.Listener<>() {};
    }

    private static byte[] replyTo(String method) {
        return switch (method) {
            case "getStreamConfiguration" ->
                Pb.StreamConfig.newBuilder().setTopicName("orders").build().toByteArray();
            case "describeTopic" -> {
                TopicCalls.Topic.Builder topic = TopicCalls.Topic.newBuilder();
                for (long start : List.of(0L, 890L, 0L)) {
                    topic.addPartitions(TopicCalls.Topic.Partition.newBuilder().setStartOffset(start));
                }
                yield topic.build().toByteArray();
            }
            default -> null;
        };
    }

    private List<Long> find(Duration timeout) {
        core = new Core(ClientOptions.of("127.0.0.1:" + controller.getPort()).connectTimeout(timeout));
        return PartitionStarts.find(core, ORDERS);
    }

    @Test
    public void outlastsAShortOutage() {
        failure = Status.UNAVAILABLE;
        failureLasts = Duration.ofSeconds(1);
        assertEquals(List.of(0L, 890L), find(Duration.ofSeconds(60)));
    }

    @Test
    public void reportsALongOutage() {
        failure = Status.UNAVAILABLE;
        MillraceException error = assertThrows(MillraceException.class, () -> find(Duration.ofMillis(300)));
        assertEquals(MillraceException.Code.UNAVAILABLE, error.code());
    }

    @Test
    public void hasNoneFromAServerWithoutTheCalls() {
        failure = Status.UNIMPLEMENTED;
        assertEquals(List.of(), find(Duration.ofSeconds(60)));
    }
}
