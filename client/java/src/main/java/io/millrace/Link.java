// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import io.netty.bootstrap.Bootstrap;
import io.netty.buffer.ByteBuf;
import io.netty.buffer.ByteBufAllocator;
import io.netty.channel.AdaptiveRecvByteBufAllocator;
import io.netty.channel.Channel;
import io.netty.channel.ChannelFuture;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.ChannelInitializer;
import io.netty.channel.ChannelOption;
import io.netty.channel.WriteBufferWaterMark;
import io.netty.channel.socket.nio.NioSocketChannel;
import io.netty.handler.codec.ByteToMessageDecoder;
import io.netty.handler.ssl.SslHandler;
import java.io.IOException;
import java.net.InetAddress;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * A connection to a segment store that carries many flows. A flow is a request, or one set-up of a writer with its
 * appends. Each flow has a new request id, so a late reply to an earlier one is dropped.
 */
final class Link extends ByteToMessageDecoder {
    /** After this long without an answer, a flow asks the controller whether its segment has moved. */
    static final int SILENT_SECONDS = 6;

    /** A cluster evicts a silent node after two seconds or more, and flows should have asked by then. */
    private static final int STEPS_PER_SECOND = 4;

    private static final int STEPS_TO_SILENCE = 6;
    private static final int CONNECT_SECONDS = 5;
    /** A store that throttles a client still answers every few seconds. */
    private static final int SILENT_SECONDS_MAX = 60;

    private static final int IDLE_SECONDS_MAX = 300;
    /** A store accepts 4,096 writers on a connection, and remembers them until it ends. */
    private static final int WRITERS_MAX = 4000;
    /** Enough to keep the socket full. More would only delay the next segment's events. */
    private static final int UNSENT_BYTES_MAX = 1 << 20;

    private static final int BUFFER_BYTES = 32 << 10;

    /** Each method may attach and detach flows. */
    interface Flow {
        void onReply(Wire.Reply reply);

        void onSecond();

        /** Asked while the store is silent: whether the flow waits for it, although a controller names another. */
        boolean hasMoved();

        void onEnd(MillraceException reason);

        /** It is this flow's turn to send, after waitForRoom(). */
        default void onRoom() {}
    }

    final Endpoint store;
    final CompletableFuture<Void> ended = new CompletableFuture<>();

    private final Core core;
    private final Runnable closeWithClient = () -> shut(Loop.closedError());
    private final Future<?> ticker;
    private final Map<Long, Flow> flows = new LinkedHashMap<>();
    private final Set<UUID> writers = new HashSet<>();
    private final Queue<Long> waitingForRoom = new ArrayDeque<>();
    private final List<ByteBuf> early = new ArrayList<>();
    private @Nullable InetAddress address;
    private @Nullable Channel channel;
    private @Nullable ByteBuf out;
    private @Nullable CompressedBlocks blocks;
    private boolean outHasTokens;
    private long lastId;
    private long turn;
    private boolean connected;
    private boolean greeted;
    private boolean flushPosted;
    private boolean over;
    private int silentSeconds;
    private int quietSteps;
    private long steps;
    private int idleSeconds;
    private long replies;

    Link(Core core, Endpoint store) {
        this.core = core;
        this.store = store;
        core.register(closeWithClient);
        ticker = core.loop.every(1_000_000_000 / STEPS_PER_SECOND, this::step);
        send(Wire.hello(core.options.compress), 0, "");
        if (core.options.compress) passOn();
        core.names
                .next(store)
                .thenAcceptAsync(this::connect, core.loop)
                .whenCompleteAsync(
                        (nothing, failure) -> {
                            if (failure != null) shut(MillraceException.of(failure));
                        },
                        core.loop);
    }

    long attach(Flow flow) {
        if (over) throw error("has closed the connection");
        idleSeconds = 0;
        flows.put(++lastId, flow);
        return lastId;
    }

    void detach(long id) {
        flows.remove(id);
    }

    /** Reserves a place for the writer, unless the connection has had too many. */
    boolean admit(UUID writer) {
        return writers.contains(writer) || writers.size() < WRITERS_MAX && writers.add(writer);
    }

    /** Frames of one round of the loop share buffers and system calls. */
    void send(Wire.Request request, long id, String token) {
        if (over) return;
        turn = 0;
        int bytes = request.dataBytes() + token.length() + 1024;
        try {
            // The length of a compressed block would betray a token that stands beside an attacker's event.
            boolean hasToken = !token.isEmpty() && request.dataBytes() == 0;
            boolean setsApart = core.options.compress && hasToken != outHasTokens;
            if (out != null && (setsApart || out.writableBytes() < bytes)) passOn();
            if (over) return;
            outHasTokens = hasToken;
            if (out == null) out = ByteBufAllocator.DEFAULT.ioBuffer(Math.max(bytes, BUFFER_BYTES));
            request.write(out, id, token);
        } catch (OutOfMemoryError failure) {
            // No append may follow one that is missing, because its acknowledgement would cover both.
            shut(MillraceException.of(failure));
        }
        if (flushPosted) return;
        flushPosted = true;
        core.loop.execute(this::flush);
    }

    /** Flows take turns while the socket is full, so that a busy segment cannot starve the others. */
    boolean hasRoom(long id) {
        return turn == id || waitingForRoom.isEmpty() && channel != null && channel.isWritable();
    }

    void waitForRoom(long id) {
        waitingForRoom.add(id);
    }

    boolean isGreeted() {
        return greeted;
    }

    int silentSeconds() {
        return silentSeconds;
    }

    /** Counts the replies to all flows. */
    long replies() {
        return replies;
    }

    MillraceException error(String fact) {
        return new MillraceException(Code.UNAVAILABLE, "segment store " + store + " " + fact);
    }

    MillraceException movedError() {
        return MillraceException.moving(
                "segment store " + store + " does not answer, and the controller names another one");
    }

    void shut(MillraceException reason) {
        if (over) return;
        over = true;
        ticker.cancel(false);
        if (address != null && !connected) core.names.failed(store, address);
        core.unregister(closeWithClient);
        if (out != null) out.release();
        out = null;
        early.forEach(ByteBuf::release);
        early.clear();
        if (blocks != null) blocks.close();
        // Closing below the TLS handler does not wait for a silent store.
        if (channel != null) {
            ChannelHandlerContext first = channel.pipeline().firstContext();
            if (first == null) {
                channel.close();
            } else {
                first.close();
            }
        }
        ended.complete(null);
        forEachFlow(flow -> flow.onEnd(reason));
        flows.clear();
    }

    @SuppressWarnings("deprecation") // Netty 4.1 has only the name RCVBUF_ALLOCATOR.
    private void connect(InetAddress found) {
        if (over) return;
        address = found;
        silentSeconds = 0;
        SslHandler tls = core.options.tls ? core.tls.forStore(ByteBufAllocator.DEFAULT, store) : null;
        ChannelFuture connecting = new Bootstrap()
                .group(core.loop.thread)
                .channel(NioSocketChannel.class)
                .option(ChannelOption.TCP_NODELAY, true)
                .option(
                        ChannelOption.WRITE_BUFFER_WATER_MARK,
                        new WriteBufferWaterMark(UNSENT_BYTES_MAX / 2, UNSENT_BYTES_MAX))
                .option(ChannelOption.RCVBUF_ALLOCATOR, new AdaptiveRecvByteBufAllocator(1024, BUFFER_BYTES, 1 << 20))
                .handler(new ChannelInitializer<Channel>() {
                    @Override
                    protected void initChannel(Channel created) {
                        if (tls != null) created.pipeline().addLast(tls);
                        created.pipeline().addLast(Link.this);
                    }
                })
                .connect(found, store.port());
        // A channel that got no socket cannot even be closed.
        if (connecting.cause() != null) throw error("cannot be reached: " + connecting.cause());
        channel = connecting.channel();
        connecting.addListener(done -> {
            if (!done.isSuccess()) {
                shut(error("cannot be reached: " + done.cause().getMessage()));
            }
        });
    }

    @Override
    public void channelActive(ChannelHandlerContext context) {
        connected = true;
        if (over) return;
        // A client that asks for compression sends only its Hello until it has the answer.
        if (core.options.compress) context.write(early.remove(0));
        if (maySend()) writeEarly(context.channel());
        context.flush();
    }

    private boolean maySend() {
        return connected && (greeted || !core.options.compress);
    }

    private void writeEarly(Channel to) {
        List<ByteBuf> waiting = List.copyOf(early);
        early.clear();
        waiting.forEach(frames -> write(to, frames));
    }

    private void write(Channel to, ByteBuf frames) {
        if (blocks == null) {
            to.write(frames, to.voidPromise());
            return;
        }
        try {
            if (over) return;
            ByteBuf packed = ByteBufAllocator.DEFAULT.ioBuffer(CompressedBlocks.bytesMax(frames.readableBytes()));
            blocks.write(frames, packed);
            to.write(packed, to.voidPromise());
        } catch (OutOfMemoryError | RuntimeException failure) {
            shut(MillraceException.of(failure));
        } finally {
            frames.release();
        }
    }

    private void passOn() {
        ByteBuf full = out;
        out = null;
        if (full == null) return;
        if (maySend() && channel != null) {
            write(channel, full);
        } else {
            early.add(full);
        }
    }

    private void flush() {
        flushPosted = false;
        passOn();
        if (connected && channel != null) channel.flush();
    }

    @Override
    public void channelWritabilityChanged(ChannelHandlerContext context) {
        // This may be called from within a flow's send().
        core.loop.execute(() -> {
            while (!waitingForRoom.isEmpty() && context.channel().isWritable()) {
                turn = waitingForRoom.remove();
                Flow flow = flows.get(turn);
                if (flow != null) flow.onRoom();
                turn = 0;
            }
        });
    }

    @Override
    public void channelRead(ChannelHandlerContext context, Object bytes) throws Exception {
        silentSeconds = 0;
        quietSteps = 0;
        super.channelRead(context, bytes);
    }

    @Override
    protected void decode(ChannelHandlerContext context, ByteBuf in, List<Object> unused) {
        try {
            while (!over) {
                Wire.Reply reply = Wire.decode(blocks == null ? in : blocks.received());
                if (reply == null && blocks != null && blocks.read(in)) continue;
                if (reply == null) return;
                if (!greeted) greet(context.channel(), reply);
                if (reply instanceof Wire.Sign) continue;
                if (reply.id() < 1 || reply.id() > lastId) throw Wire.malformed("a reply to no request");
                ++replies;
                Flow flow = flows.get(reply.id());
                if (flow != null) flow.onReply(reply);
            }
        } catch (MillraceException bad) {
            shut(bad.during("segment store " + store));
        }
        in.skipBytes(in.readableBytes());
    }

    private void greet(Channel from, Wire.Reply first) {
        greeted = true;
        if (!core.options.compress) return;
        if (first instanceof Wire.Sign hello && hello.compresses()) blocks = new CompressedBlocks();
        writeEarly(from);
        from.flush();
    }

    @Override
    public void channelInactive(ChannelHandlerContext context) throws Exception {
        super.channelInactive(context);
        shut(error("has closed the connection"));
    }

    @Override
    public void exceptionCaught(ChannelHandlerContext context, Throwable failure) {
        MillraceException refusal = Tls.refusal(failure, store);
        if (refusal != null) {
            shut(refusal);
        } else if (failure instanceof IOException || failure.getCause() instanceof IOException) {
            shut(error("broke the connection: " + failure));
        } else {
            shut(MillraceException.of(failure));
        }
    }

    private void step() {
        quietSteps = flows.isEmpty() || !core.controllers.isCluster() ? 0 : quietSteps + 1;
        if (greeted && quietSteps == STEPS_PER_SECOND) send(Wire.keepAlive(), 0, "");
        if (quietSteps >= STEPS_TO_SILENCE) {
            // The idle flows must leave too, or each would meet the same silence with its next event.
            boolean moved = false;
            for (Flow flow : List.copyOf(flows.values())) moved |= flow.hasMoved();
            if (moved) shut(movedError());
        }
        if (!over && ++steps % STEPS_PER_SECOND == 0) tick();
    }

    private void tick() {
        ++silentSeconds;
        boolean connecting = channel != null && !greeted;
        if (silentSeconds > (connecting ? CONNECT_SECONDS : SILENT_SECONDS_MAX)) shut(error("does not answer"));
        // A read at the tail may wait for ever, so only an unanswered keep-alive shows a failure.
        if (greeted && silentSeconds % 10 == SILENT_SECONDS - 2) send(Wire.keepAlive(), 0, "");
        forEachFlow(Flow::onSecond);
        // The protocol cannot end a set-up, so only the end of the connection frees the store's state of old writers.
        boolean usedUp = writers.size() == WRITERS_MAX && flows.size() <= WRITERS_MAX / 4;
        if (usedUp || flows.isEmpty() && ++idleSeconds >= IDLE_SECONDS_MAX) {
            shut(error("lost a connection that the client retired"));
        }
    }

    private void forEachFlow(Consumer<Flow> visit) {
        for (Long id : List.copyOf(flows.keySet())) {
            Flow flow = flows.get(id);
            if (flow != null) visit.accept(flow);
        }
    }
}
