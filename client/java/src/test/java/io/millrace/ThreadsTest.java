// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.After;
import org.junit.Before;
import org.junit.Rule;
import org.junit.Test;
import org.junit.rules.Timeout;

/** What may block, and where. No name reaches a name server, and all connections go to the test's own socket. */
public class ThreadsTest {
    private static final int HELLO = -127;

    @Rule
    public final Timeout patience = Timeout.seconds(120);

    private final Set<Thread> earlierThreads = Thread.getAllStackTraces().keySet();
    private final AtomicInteger slowLookups = new AtomicInteger();
    private final AtomicInteger refusalsLeft = new AtomicInteger();
    private InetAddress deaf;
    private ServerSocket server;
    private Core core;

    @Before
    public void start() throws IOException {
        deaf = InetAddress.getByName("127.0.0.77");
        server = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));
        ClientOptions options = ClientOptions.of("node_1:" + server.getLocalPort());
        options.connectTimeout(Duration.ofHours(1));
        options.lookup = this::lookUp;
        core = new Core(options);
    }

    @After
    public void stop() throws IOException {
        core.close();
        server.close();
    }

    private InetAddress[] lookUp(String host) throws UnknownHostException {
        if (refusalsLeft.getAndDecrement() > 0) throw new UnknownHostException(host);
        if (host.equals("two")) return new InetAddress[] {deaf, server.getInetAddress()};
        if (!host.startsWith("slow")) return new InetAddress[] {server.getInetAddress()};
        slowLookups.incrementAndGet();
        try {
            new CountDownLatch(1).await();
        } catch (InterruptedException closed) {
            Thread.currentThread().interrupt();
        }
        throw new UnknownHostException(host);
    }

    private Link link(String host) {
        return core.loop.await(
                () -> CompletableFuture.completedFuture(new Link(core, new Endpoint(host, server.getLocalPort()))));
    }

    private void expectHello() throws IOException {
        try (Socket accepted = server.accept()) {
            assertEquals(HELLO, new DataInputStream(accepted.getInputStream()).readInt());
        }
    }

    private void expectControllerCall() throws IOException {
        core.loop.execute(() -> core.calls.config(StreamName.parse("s/t")));
        try (Socket accepted = server.accept()) {
            assertEquals("PRI", new String(accepted.getInputStream().readNBytes(3), StandardCharsets.US_ASCII));
        }
    }

    @Test
    public void slowNamesStallNoOtherConnection() throws IOException {
        for (int i = 0; i < 300; ++i) link("slow" + i % 20);
        link("quick");
        expectHello();
        expectControllerCall();
        assertTrue(slowLookups + " lookups", slowLookups.get() <= 20);
    }

    @Test
    public void anUnknownControllerIsLookedUpAgain() throws IOException {
        refusalsLeft.set(2);
        expectControllerCall();
    }

    @Test
    public void theNextConnectionTriesTheNextAddress() throws IOException {
        try (Socket notListening = new Socket()) {
            notListening.bind(new InetSocketAddress(deaf, server.getLocalPort()));
            link("two").ended.join();
            link("two");
            expectHello();
        }
    }

    @Test
    public void closeEndsAllThreads() throws IOException, InterruptedException {
        link("slow");
        expectControllerCall();
        core.close();
        Set<Thread> started = new HashSet<>(Thread.getAllStackTraces().keySet());
        started.removeAll(earlierThreads);
        for (Thread thread : started) {
            if (thread.getName().matches("(millrace|grpc).*")) thread.join();
        }
    }

    @Test
    public void aWaitOnTheClientsThreadThrowsInsteadOfHanging() {
        List<Segment> segments = List.of(new Segment(SegmentId.of(0, 0), KeyRange.ALL));
        EventWriter writer = new EventWriter(
                new WriterCore(core, StreamName.parse("s/t"), segments, TopicKeys.PLAIN, null, new AtomicBoolean()));
        core.loop.await(() -> {
            CompletableFuture<Void> written = writer.write(new byte[1]);
            assertThrows(IllegalStateException.class, written::join);
            assertThrows(IllegalStateException.class, () -> written.get(1, TimeUnit.DAYS));
            assertThrows(IllegalStateException.class, written.thenRun(() -> {})::get);
            assertThrows(IllegalStateException.class, writer.flush()::join);
            assertFalse(written.isDone());
            return CompletableFuture.completedFuture(null);
        });
    }
}
