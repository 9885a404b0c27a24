// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.zip.CRC32;

/** A file for the history checker (docs/formats/history.md). Each record is written at once, to survive kill -9. */
final class History {
    private final PrintStream file;
    private int records;

    History(Path path) throws IOException {
        file = new PrintStream(new FileOutputStream(path.toFile()), false, StandardCharsets.UTF_8);
        file.print("millrace-history 1\n");
    }

    /** A payload is "WRITER-KEY NUMBER PADDING", as in tests/lib/loads.py. */
    void add(String kind, byte[] payload, String fields) {
        String[] words = new String(payload, 0, Math.min(payload.length, 60), StandardCharsets.UTF_8).split(" ");
        CRC32 hash = new CRC32();
        hash.update(payload);
        add(
                kind,
                "writer=" + words[0].split("-")[0] + " key=" + words[0] + " seq=" + words[1] + " len=" + payload.length
                        + " hash=" + hash.getValue() + " " + fields);
    }

    synchronized void add(String kind, String fields) {
        ++records;
        file.print(kind + " stream=" + Load.STREAM + " " + fields + "\n");
    }

    synchronized void close() {
        file.print("end " + records + "\n");
        file.close();
    }
}
