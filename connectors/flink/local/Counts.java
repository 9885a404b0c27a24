// SPDX-License-Identifier: Apache-2.0
import io.millrace.flink.MillraceOptions;
import io.millrace.flink.MillraceSink;
import io.millrace.flink.MillraceSource;
import java.io.IOException;
import java.util.Arrays;
import java.util.Objects;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Counts the lines of each key, exactly once. A line's first word is its key, and the output is each line with its
 * key's count so far.
 *
 * <p>Arguments: CONTROLLER SCOPE/INPUT SCOPE/OUTPUT [FLINK-SETTING=VALUE...]
 */
public final class Counts extends RichMapFunction<String, String> {
    private static final long serialVersionUID = 1;

    private transient ValueState<Long> count;

    /** Runs the job. */
    public static void main(String[] arguments) throws Exception {
        Configuration settings = new Configuration();
        for (String setting : Arrays.asList(arguments).subList(3, arguments.length)) {
            settings.setString(setting.split("=", 2)[0], setting.split("=", 2)[1]);
        }
        MillraceSource<String> source = MillraceSource.builder(arguments[1], new SimpleStringSchema())
                .set(MillraceOptions.CONTROLLER, arguments[0])
                .build();
        MillraceSink<String> sink = MillraceSink.builder(arguments[2], new SimpleStringSchema())
                .set(MillraceOptions.CONTROLLER, arguments[0])
                .routingKey(Counts::keyOf)
                .exactlyOnce()
                .build();

        StreamExecutionEnvironment flink = StreamExecutionEnvironment.getExecutionEnvironment(settings);
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "lines")
                .uid("lines")
                .keyBy(Counts::keyOf)
                .map(new Counts())
                .uid("counts")
                .sinkTo(sink)
                .uid("output");
        flink.execute("counts");
    }

    private static String keyOf(String line) {
        return line.split(" ", 2)[0];
    }

    @Override
    public void open(OpenContext context) {
        count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Types.LONG));
    }

    @Override
    public String map(String line) throws IOException {
        long next = Objects.requireNonNullElse(count.value(), 0L) + 1;
        count.update(next);
        return line + " " + next;
    }
}
