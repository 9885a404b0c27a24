// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import io.millrace.Checkpoint;
import io.millrace.ClientOptions;
import io.millrace.EventReader;
import io.millrace.EventWriter;
import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.SegmentId;
import io.millrace.StreamConfig;
import io.millrace.StreamName;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.UUID;

/**
 * Runs the commands of java_client_test.py, one on each line, and answers each with "ok RESULT" or "error CODE EFFECT
 * MESSAGE". A case may first ask for a fault with "do FAULT", and continues after an empty line.
 */
public final class Driver {
    /** Generous, so that a busy machine fails no test. */
    static final Duration PATIENCE = Duration.ofSeconds(120);

    private static final BufferedReader INPUT =
            new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

    private ClientOptions options;
    private MillraceClient client;
    private Load load;
    private Member member;

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Driver driver = new Driver();
        for (String line = INPUT.readLine(); line != null; line = INPUT.readLine()) {
            try {
                System.out.println("ok " + driver.run(line.split(" ")));
            } catch (MillraceException failure) {
                failure.printStackTrace();
                System.out.println(
                        "error " + failure.code() + " " + failure.mayHaveTakenEffect() + " " + failure.getMessage());
            }
        }
    }

    static void fault(String name) throws IOException {
        System.out.println("do " + name);
        INPUT.readLine();
    }

    private Object run(String[] words) throws Exception {
        switch (words[0]) {
            case "connect" -> {
                if (client != null) client.close();
                options = ClientOptions.fromProfile(Path.of(words[1]))
                        .writerMemory(1 << 20)
                        .readerMemory(1 << 20);
                client = MillraceClient.create(options);
            }
            case "createScope" -> {
                return String.valueOf(client.streams().createScope(words[1]));
            }
            case "createStream" -> {
                return String.valueOf(client.streams().create(StreamName.parse(words[1]), StreamConfig.of(1)));
            }
            case "case" -> Cases.class.getDeclaredMethod(words[1]).invoke(new Cases(client, words[1]));
            case "group" ->
                GroupCases.class.getDeclaredMethod(words[1]).invoke(new GroupCases(options, client, words[1]));
            case "edge" -> EdgeCases.class.getDeclaredMethod(words[1]).invoke(new EdgeCases(options, client, words[1]));
            case "record" -> RecordCases.class.getDeclaredMethod(words[1]).invoke(new RecordCases(client, words[1]));
            case "bookmark" ->
                BookmarkCases.class.getDeclaredMethod(words[1]).invoke(new BookmarkCases(options, client, words[1]));
            case "join" -> member = new Member(client, Path.of(words[1]), words[2], Integer.parseInt(words[3]));
            case "start" -> {
                StreamName stream = StreamName.parse(words[1]);
                return client.segments()
                        .stored(stream, List.of(new SegmentId(0)))
                        .get(0)
                        .begin();
            }
            case "leave" -> member.leave();
            case "drain" -> member.awaitEnd();
            case "commits" -> member.commitOften(Integer.parseInt(words[1]));
            case "restore" ->
                client.groups().reset(Member.GROUP, Checkpoint.fromBytes(Files.readAllBytes(Path.of(words[1]))));
            case "save" ->
                Files.write(
                        Path.of(words[1]),
                        client.groups()
                                .checkpoint(Member.GROUP, "saved", PATIENCE)
                                .toBytes());
            case "write" -> {
                try (EventWriter writer = client.writer(StreamName.parse(words[1]))) {
                    for (int i = 3; i < words.length; ++i) writer.write(words[2], Cases.bytes(words[i]));
                }
            }
            case "read" -> {
                try (EventReader reader = client.reader(StreamName.parse(words[1]))) {
                    return String.join(" ", Cases.take(reader, Integer.parseInt(words[2])));
                }
            }
            case "load" -> load = new Load(client, Path.of(words[1]), words[2]);
            case "follow" -> load.follow();
            case "transact" -> load.transact();
            case "progress" -> load.awaitProgress();
            case "after" -> load.awaitAfter(words[1], Long.parseLong(words[2]));
            case "large" -> load.writeLarge();
            case "scale" -> Cases.scaleAtRandom(client, Load.STREAM, load.random);
            case "truncate" -> load.truncate();
            case "prepare" -> {
                return load.prepare();
            }
            case "commit" -> load.commit(UUID.fromString(words[1]));
            case "finish" -> load.finish();
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "";
    }
}
