// SPDX-License-Identifier: Apache-2.0
import static java.nio.charset.StandardCharsets.UTF_8;

import io.millrace.ClientOptions;
import io.millrace.Event;
import io.millrace.EventReader;
import io.millrace.EventWriter;
import io.millrace.MillraceClient;
import io.millrace.StreamConfig;
import io.millrace.StreamName;
import io.millrace.flink.MillraceOptions;
import io.millrace.flink.MillraceSink;
import io.millrace.flink.MillraceSource;
import java.io.PrintWriter;
import java.net.URL;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.stream.IntStream;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.testframe.environment.MiniClusterTestEnvironment;
import org.apache.flink.connector.testframe.external.ExternalContextFactory;
import org.apache.flink.connector.testframe.external.ExternalSystemDataReader;
import org.apache.flink.connector.testframe.external.ExternalSystemSplitDataWriter;
import org.apache.flink.connector.testframe.external.sink.DataStreamSinkV2ExternalContext;
import org.apache.flink.connector.testframe.external.sink.TestingSinkSettings;
import org.apache.flink.connector.testframe.external.source.DataStreamSourceExternalContext;
import org.apache.flink.connector.testframe.external.source.TestingSourceSettings;
import org.apache.flink.connector.testframe.junit.annotations.TestContext;
import org.apache.flink.connector.testframe.junit.annotations.TestEnv;
import org.apache.flink.connector.testframe.junit.annotations.TestSemantics;
import org.apache.flink.connector.testframe.testsuites.SinkTestSuiteBase;
import org.apache.flink.connector.testframe.testsuites.SourceTestSuiteBase;
import org.apache.flink.core.execution.CheckpointingMode;
import org.apache.flink.runtime.minicluster.RpcServiceSharing;
import org.apache.flink.runtime.testutils.MiniClusterResourceConfiguration;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.EngineFilter;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** Runs Flink's own suites for sources and sinks against the controller that the only argument names. */
public final class Suites {
    private static String controller;

    private Suites() {}

    public static void main(String[] arguments) {
        controller = arguments[0];
        SummaryGeneratingListener listener = new SummaryGeneratingListener();
        var request = LauncherDiscoveryRequestBuilder.request()
                .selectors(DiscoverySelectors.selectClass(Sources.class), DiscoverySelectors.selectClass(Sinks.class))
                .filters(EngineFilter.includeEngines("junit-jupiter"));
        LauncherFactory.create().execute(request.build(), listener);
        var summary = listener.getSummary();
        summary.printFailuresTo(new PrintWriter(System.out, true, UTF_8));
        System.out.println(summary.getTestsSucceededCount() + " of " + summary.getTestsFoundCount() + " passed");
        System.exit(summary.getTotalFailureCount() == 0 ? 0 : 1);
    }

    private static MiniClusterTestEnvironment cluster() {
        Map<String, String> settings = Map.of(
                "metrics.fetcher.update-interval", "1s",
                "jobmanager.bind-host", "127.0.0.1",
                "taskmanager.bind-host", "127.0.0.1",
                "rest.bind-address", "127.0.0.1");
        return new MiniClusterTestEnvironment(new MiniClusterResourceConfiguration.Builder()
                .setConfiguration(Configuration.fromMap(settings))
                .setNumberSlotsPerTaskManager(6)
                .setRpcServiceSharing(RpcServiceSharing.DEDICATED)
                .withHaLeadershipControl()
                .build());
    }

    static class Sources extends SourceTestSuiteBase<String> {
        @TestEnv
        MiniClusterTestEnvironment flink = cluster();

        @TestSemantics
        CheckpointingMode[] semantics = {CheckpointingMode.EXACTLY_ONCE};

        @TestContext
        ExternalContextFactory<Stream> streams = name -> new Stream();
    }

    static class Sinks extends SinkTestSuiteBase<String> {
        @TestEnv
        MiniClusterTestEnvironment flink = cluster();

        @TestSemantics
        CheckpointingMode[] semantics = {CheckpointingMode.EXACTLY_ONCE, CheckpointingMode.AT_LEAST_ONCE};

        @TestContext
        ExternalContextFactory<Stream> streams = name -> new Stream();
    }

    /** A new stream. The suites expect an order within each of their splits, so each gets a routing key. */
    static final class Stream
            implements DataStreamSourceExternalContext<String>, DataStreamSinkV2ExternalContext<String> {
        private final MillraceClient client = MillraceClient.create(ClientOptions.of(controller));
        private final StreamName name =
                new StreamName("suites", UUID.randomUUID().toString());
        private int splits;

        Stream() {
            client.streams().createScope(name.scope());
            client.streams().create(name, StreamConfig.of(4));
        }

        @Override
        public Source<String, ?, ?> createSource(TestingSourceSettings settings) {
            var source = MillraceSource.builder(name.toString(), new SimpleStringSchema());
            if (settings.getBoundedness() == Boundedness.BOUNDED) source.set(MillraceOptions.END, "latest");
            return source.set(MillraceOptions.CONTROLLER, controller).build();
        }

        @Override
        public ExternalSystemSplitDataWriter<String> createSourceSplitDataWriter(TestingSourceSettings settings) {
            String key = "split" + splits++;
            return new ExternalSystemSplitDataWriter<>() {
                @Override
                public void writeRecords(List<String> records) {
                    try (EventWriter writer = client.writer(name)) {
                        records.forEach(record -> writer.write(key, record.getBytes(UTF_8)));
                    }
                }

                @Override
                public void close() {}
            };
        }

        @Override
        public List<String> generateTestData(TestingSourceSettings settings, int split, long seed) {
            return IntStream.range(0, 200)
                    .mapToObj(number -> split + " " + seed + " " + number)
                    .toList();
        }

        @Override
        public Sink<String> createSink(TestingSinkSettings settings) {
            var sink = MillraceSink.builder(name.toString(), new SimpleStringSchema());
            if (settings.getCheckpointingMode().name().equals("EXACTLY_ONCE")) sink.exactlyOnce();
            return sink.set(MillraceOptions.CONTROLLER, controller).build();
        }

        @Override
        public ExternalSystemDataReader<String> createSinkDataReader(TestingSinkSettings settings) {
            EventReader reader = client.reader(name);
            return new ExternalSystemDataReader<>() {
                @Override
                public List<String> poll(Duration timeout) {
                    List<String> records = new ArrayList<>();
                    for (Event event = reader.next(timeout); event != null; event = reader.next(timeout)) {
                        records.add(new String(event.payload(), UTF_8));
                    }
                    return records;
                }

                @Override
                public void close() {
                    reader.close();
                }
            };
        }

        @Override
        public List<String> generateTestData(TestingSinkSettings settings, long seed) {
            return new ArrayList<>(generateTestData(null, 0, seed));
        }

        @Override
        public TypeInformation<String> getProducedType() {
            return Types.STRING;
        }

        @Override
        public List<URL> getConnectorJarPaths() {
            return List.of();
        }

        @Override
        public void close() {
            client.close();
        }
    }
}
