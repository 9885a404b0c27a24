// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import io.millrace.ClientOptions;
import io.millrace.MillraceClient;
import io.millrace.StreamName;
import io.millrace.Transaction;
import java.time.Duration;

/** OurTransactions IN_FLIGHT CONTROLLER SCOPE/STREAM: TransactionLoops with Millrace's client. */
public final class OurTransactions implements TransactionLoops.Session {
    private final MillraceClient client;
    private final StreamName stream;
    private Transaction last;

    private OurTransactions(MillraceClient client, StreamName stream) {
        this.client = client;
        this.stream = stream;
    }

    public static void main(String[] arguments) {
        ClientOptions options = ClientOptions.of(arguments[1]).connectTimeout(Duration.ofMinutes(1));
        MillraceClient client = MillraceClient.create(options);
        StreamName stream = StreamName.parse(arguments[2]);
        TransactionLoops.serve(Integer.parseInt(arguments[0]), () -> new OurTransactions(client, stream));
    }

    @Override
    public void transact(String[] keys) {
        last = client.beginTransaction(stream, Duration.ofMinutes(1));
        for (String key : keys) last.events().write(key, TransactionLoops.EVENT);
        last.commit();
    }

    @Override
    public void awaitVisible() {
        if (!last.awaitVisible(Duration.ofMinutes(1))) throw new IllegalStateException("the commit is not visible");
    }
}
