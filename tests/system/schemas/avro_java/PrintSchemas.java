// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.avro.Schema;

/** Prints the schema in each line of the input as Java's serializers send it. */
public final class PrintSchemas {
    private PrintSchemas() {}

    public static void main(String[] arguments) {
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))
                .lines()
                .forEach(line -> System.out.println(new Schema.Parser().parse(line)));
    }
}
