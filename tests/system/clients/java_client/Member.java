// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import io.millrace.Event;
import io.millrace.GroupConfig;
import io.millrace.GroupName;
import io.millrace.GroupReader;
import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.MillraceException.Code;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;

/** A reader of the group s/g on a thread. It appends its events to a file, as `millrace read --output json` does. */
final class Member {
    static final GroupName GROUP = new GroupName("s", "g");
    private static final int EVENTS_PER_COMMIT = 150;

    private final Path file;
    private final String name;
    private final Thread thread;
    private final AtomicInteger commitsWanted = new AtomicInteger();
    private volatile boolean leaving;

    Member(MillraceClient client, Path file, String name, int takeoverSeconds) {
        this.file = file;
        this.name = name;
        client.groups().create(GROUP, GroupConfig.of(Load.STREAM).checkpointEvery(Duration.ofSeconds(2)));
        GroupReader reader = client.groups()
                .join(
                        GROUP,
                        new GroupReader.Options()
                                .name(name)
                                .takeoverTimeout(Duration.ofSeconds(takeoverSeconds))
                                .onRejoin(() -> append("\"rejoined\": true")));
        thread = new Thread(() -> read(reader));
        thread.start();
    }

    private void read(GroupReader reader) {
        try (reader) {
            for (int events = 0; !leaving && !reader.isAtEnd(); ) {
                Event event = reader.next(Duration.ofMillis(commitsWanted.get() > 0 ? 0 : 100));
                if (event != null) {
                    append("\"segment\": " + event.segment().value() + ", \"offset\": " + event.offset()
                            + ", \"payload\": \"" + GroupCases.text(event) + "\"");
                }
                if (event != null && ++events % EVENTS_PER_COMMIT == 0 || commitsWanted.get() > 0) commit(reader);
            }
            commit(reader);
        }
    }

    private void commit(GroupReader reader) {
        try {
            reader.commit();
            append("\"committed\": true");
            commitsWanted.decrementAndGet();
        } catch (MillraceException failure) {
            if (failure.code() != Code.FAILED_PRECONDITION) throw failure;
        }
    }

    private void append(String fields) {
        try {
            Files.writeString(file, "{\"reader\": \"" + name + "\", " + fields + "}\n", StandardOpenOption.APPEND);
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        }
    }

    void commitOften(int times) {
        commitsWanted.set(times);
        GroupCases.await("the commits", () -> commitsWanted.get() <= 0);
    }

    void leave() throws InterruptedException {
        leaving = true;
        awaitEnd();
    }

    void awaitEnd() throws InterruptedException {
        thread.join();
    }
}
