// SPDX-License-Identifier: Apache-2.0
import io.pravega.connectors.flink.FlinkPravegaReader;
import io.pravega.connectors.flink.FlinkPravegaWriter;
import io.pravega.connectors.flink.PravegaConfig;
import io.pravega.connectors.flink.PravegaWriterMode;
import io.pravega.connectors.flink.sink.PravegaSink;
import io.pravega.connectors.flink.source.PravegaSource;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.time.Time;
import org.apache.flink.api.java.utils.ParameterTool;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * A Flink job that copies lines between streams. The first word of a line is its key.
 *
 * <p>Options: --controller tcp://HOST:PORT --from SCOPE/STREAM --to SCOPE/STREAM --scope SCOPE (of the reader group)
 * [--source PravegaSource] [--sink PravegaSink] [--mode ATLEAST_ONCE], and any setting of Flink.
 */
public final class Copy {
    public static void main(String[] arguments) throws Exception {
        ParameterTool options = ParameterTool.fromArgs(arguments);
        StreamExecutionEnvironment flink = StreamExecutionEnvironment.getExecutionEnvironment(options.getConfiguration());
        // keyBy sends each key to one sink task, which keeps its order.
        write(read(flink, options).keyBy(Copy::keyOf), options);
        flink.execute("copy");
    }

    private static DataStream<String> read(StreamExecutionEnvironment flink, ParameterTool options) {
        if ("PravegaSource".equals(options.get("source"))) {
            return flink.fromSource(PravegaSource.<String>builder()
                    .withPravegaConfig(PravegaConfig.fromParams(options))
                    .forStream(options.getRequired("from"))
                    .withReaderGroupName("copy")
                    .withReaderGroupRefreshTime(Time.milliseconds(500))
                    .withDeserializationSchema(new SimpleStringSchema())
                    .build(), WatermarkStrategy.noWatermarks(), "source");
        }
        return flink.addSource(FlinkPravegaReader.<String>builder()
                .withPravegaConfig(PravegaConfig.fromParams(options))
                .forStream(options.getRequired("from"))
                .uid("copy")
                .withReaderGroupRefreshTime(Time.milliseconds(500))
                .withDeserializationSchema(new SimpleStringSchema())
                .build());
    }

    private static void write(DataStream<String> lines, ParameterTool options) {
        PravegaWriterMode mode = PravegaWriterMode.valueOf(options.get("mode", "EXACTLY_ONCE"));
        if ("PravegaSink".equals(options.get("sink"))) {
            lines.sinkTo(PravegaSink.<String>builder()
                    .withPravegaConfig(PravegaConfig.fromParams(options))
                    .forStream(options.getRequired("to"))
                    .withWriterMode(mode)
                    .withEventRouter(Copy::keyOf)
                    .withSerializationSchema(new SimpleStringSchema())
                    .build());
        } else {
            lines.addSink(FlinkPravegaWriter.<String>builder()
                    .withPravegaConfig(PravegaConfig.fromParams(options))
                    .forStream(options.getRequired("to"))
                    .withWriterMode(mode)
                    .withEventRouter(Copy::keyOf)
                    .withSerializationSchema(new SimpleStringSchema())
                    .build());
        }
    }

    private static String keyOf(String line) {
        return line.split(" ", 2)[0];
    }
}
