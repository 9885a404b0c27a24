// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.ClientConfig;
import io.pravega.client.EventStreamClientFactory;
import io.pravega.client.admin.ReaderGroupManager;
import io.pravega.client.admin.StreamManager;
import io.pravega.client.control.impl.Controller;
import io.pravega.client.control.impl.ControllerImpl;
import io.pravega.client.control.impl.ControllerImplConfig;
import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.ScalingPolicy;
import io.pravega.client.stream.Serializer;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamConfiguration;
import io.pravega.client.stream.StreamCut;
import io.pravega.client.stream.impl.StreamCutImpl;
import java.net.URI;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.stream.Collectors;

/** The server under test, accessed through the client, with a separate scope for each case. */
final class Cluster implements AutoCloseable {
    final String scope;
    final ClientConfig config;
    final StreamManager streams;
    final ReaderGroupManager groups;
    final EventStreamClientFactory factory;
    final ScheduledExecutorService executor = Executors.newScheduledThreadPool(4);
    private Controller controller;

    Cluster(URI uri, String scope) {
        this.scope = scope;
        // The client takes its credentials from the variables pravega_client_auth_*, if there are any.
        config = ClientConfig.builder().controllerURI(uri).trustStore(System.getenv("TRUST_STORE")).build();
        streams = StreamManager.create(config);
        Check.that(streams.createScope(scope), "scope %s is new", scope);
        groups = ReaderGroupManager.withScope(scope, config);
        factory = EventStreamClientFactory.withScope(scope, config);
    }

    Stream create(String name, int segments) {
        boolean created = streams.createStream(
                scope, name, StreamConfiguration.builder().scalingPolicy(ScalingPolicy.fixed(segments)).build());
        Check.that(created, "stream %s is new", name);
        return Stream.of(scope, name);
    }

    /** Uses the Controller interface, because StreamManager.createStream drops timestampAggregationTimeout. */
    Stream create(String name, StreamConfiguration.StreamConfigurationBuilder configuration) {
        Check.that(controller().createStream(scope, name, configuration.build()).join(), "stream %s is new", name);
        return Stream.of(scope, name);
    }

    /** Use this for a stream that scales; {@link SealRace} gives the reason. */
    <T> EventStreamWriter<T> writer(String id, String stream, Serializer<T> serializer, EventWriterConfig settings) {
        EventStreamWriter<T> writer = factory.createEventWriter(id, stream, serializer, settings);
        SealRace.watch(writer, executor);
        return writer;
    }

    <T> EventStreamWriter<T> writer(String stream, Serializer<T> serializer, EventWriterConfig settings) {
        return writer(UUID.randomUUID().toString(), stream, serializer, settings);
    }

    StreamCut head(Stream stream) {
        return cutAt(stream, 0);
    }

    StreamCut cutAt(Stream stream, long unixMillis) {
        return new StreamCutImpl(stream, controller().getSegmentsAtTime(stream, unixMillis).join());
    }

    StreamCut tail(Stream stream) {
        return streams.fetchStreamInfo(scope, stream.getStreamName()).join().getTailStreamCut();
    }

    /** The stream's name in a history. */
    static String nameOf(Stream stream) {
        return stream.getScopedName();
    }

    synchronized Controller controller() {
        if (controller == null) {
            controller = new ControllerImpl(ControllerImplConfig.builder().clientConfig(config).build(), executor);
        }
        return controller;
    }

    /** The ids of the segments that take events now. */
    List<Long> segments(Stream stream) {
        return controller().getCurrentSegments(stream.getScope(), stream.getStreamName()).join().getSegments().stream()
                .map(segment -> segment.getSegmentId()).sorted().collect(Collectors.toList());
    }

    void scale(Stream stream, List<Long> sealed, Map<Double, Double> ranges) {
        Check.that(controller().scaleStream(stream, sealed, ranges, executor).getFuture().join(), "%s was scaled", stream);
    }

    /** Replaces all segments with `count` of equal width. Unlike scaleStream, this does not poll for a whole second. */
    void rescale(Stream stream, int count) throws Exception {
        Map<Double, Double> ranges = new HashMap<>();
        for (double i = 0; i < count; ++i) ranges.put(i / count, (i + 1) / count);
        List<Long> sealed = segments(stream);
        int epoch = (int) (sealed.get(sealed.size() - 1) >> 32);
        Check.that(controller().startScale(stream, sealed, ranges).join(), "a scale of %s starts", stream);
        Check.eventually("the scale ends", () -> controller().checkScaleStatus(stream, epoch).join());
    }

    @Override
    public void close() {
        factory.close();
        groups.close();
        streams.close();
        if (controller != null) controller.close();
        executor.shutdownNow();
    }
}
