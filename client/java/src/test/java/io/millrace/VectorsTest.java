// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import io.millrace.GroupUpdate.Snapshot;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import java.util.zip.CRC32C;
import org.junit.Test;

/** Runs the vectors that the C++ client runs too. */
public class VectorsTest {
    /** Returns each line's first word, and the text behind the blank that follows it. */
    static List<String[]> linesOf(String name) throws IOException {
        List<String[]> lines = Files.readAllLines(Path.of("..", "vectors", name)).stream()
                .filter(line -> !line.isEmpty() && !line.startsWith("#"))
                .map(line -> line.contains(" ") ? line.split(" ", 2) : new String[] {line, ""})
                .toList();
        assertTrue(name, lines.size() > 10);
        return lines;
    }

    private static List<SegmentId> ids(String text) {
        return Stream.of(text.split("[ ,<!]"))
                .filter(id -> !id.isEmpty())
                .map(id -> id.split("\\."))
                .map(parts -> SegmentId.of(Integer.parseInt(parts[0]), Integer.parseInt(parts[1])))
                .toList();
    }

    private static String spell(List<SegmentId> ids) {
        return ids.stream().map(id -> " " + id).collect(Collectors.joining());
    }

    @Test
    public void routing() throws IOException {
        for (String[] line : linesOf("routing.txt")) {
            assertEquals(line[1], Double.parseDouble(line[0]), RoutingHash.of(line[1]), 0);
        }
    }

    @Test
    public void positions() throws IOException {
        for (String[] line : linesOf("positions.txt")) {
            if (line[0].equals("bad")) {
                assertThrows(line[1], MillraceException.class, () -> Position.parse(line[1]));
            } else {
                assertEquals(
                        line[1].split(" ")[1],
                        Position.parse(line[1].split(" ")[0]).toString());
            }
        }
    }

    @Test
    public void groups() throws IOException {
        GroupState state = new GroupState();
        for (String[] line : linesOf("group.txt")) {
            byte[] update = HexFormat.of().parseHex(line[1]);
            GroupState before = state;
            if (line[0].equals("misfit")) {
                assertThrows(
                        line[1],
                        MillraceException.class,
                        () -> before.after(List.of()).apply(update));
                continue;
            }
            state = state.apply(update);
            CRC32C checksum = new CRC32C();
            checksum.update(GroupCodec.encode(GroupCodec.decode(update)));
            checksum.update(GroupCodec.encode(new Snapshot(state)));
            assertEquals(line[1], line[0], Long.toString(checksum.getValue()));
        }
    }

    @Test
    public void graph() throws IOException {
        SegmentGraph graph = new SegmentGraph(List.of());
        String result = "";
        for (String[] line : linesOf("graph.txt")) {
            if (line[0].equals("first")) {
                graph = new SegmentGraph(ids(line[1]));
            } else if (line[0].equals("gives")) {
                assertEquals(line[1], result);
            } else {
                List<Successor> successors = Stream.of(line[1].split(" "))
                        .skip(1)
                        .map(VectorsTest::ids)
                        .map(all -> new Successor(new Segment(all.get(0), KeyRange.ALL), all.subList(1, all.size())))
                        .toList();
                SegmentGraph.Change change =
                        graph.end(ids(line[1]).get(0), successors, next -> !line[1].contains("!" + next.id() + "<"));
                result = "begin" + spell(change.begin()) + " forget" + spell(change.forget())
                        + (graph.isFinished() ? " finished" : "");
            }
        }
    }
}
