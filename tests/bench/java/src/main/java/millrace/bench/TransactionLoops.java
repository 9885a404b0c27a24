// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;

/**
 * The load of transaction_peers_bench.py, for any client: one thread for each transaction in flight. It reads lines of
 * the form EVENTS SECONDS, and answers each with one line of JSON. Any failure ends the process.
 */
final class TransactionLoops {
    static final byte[] EVENT = new byte[100];

    /** The work of one thread. */
    interface Session {
        /** Begins a transaction, writes one event for each key, and commits. */
        void transact(String[] keys) throws Exception;

        /** Waits until readers can see the last transaction. */
        void awaitVisible() throws Exception;
    }

    private TransactionLoops() {}

    static void serve(int inFlight, Callable<Session> open) {
        try (BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            ExecutorService threads = Executors.newFixedThreadPool(inFlight);
            List<Session> sessions = new ArrayList<>();
            while (sessions.size() < inFlight) sessions.add(open.call());
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] words = line.split(" ");
                long begin = System.nanoTime();
                long end = begin + (long) (Double.parseDouble(words[1]) * 1e9);
                List<Future<Integer>> loops = new ArrayList<>();
                for (Session one : sessions) loops.add(threads.submit(() -> loop(one, Integer.parseInt(words[0]), end)));
                int commits = 0;
                for (Future<Integer> loop : loops) commits += loop.get();
                double seconds = (System.nanoTime() - begin) / 1e9;
                System.out.printf(Locale.ROOT, "{\"commits\": %d, \"seconds\": %.6f}%n", commits, seconds);
            }
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.exit(1);
        }
        System.exit(0);  // the clients' threads would delay the exit
    }

    private static int loop(Session session, int events, long end) throws Exception {
        String[] keys = new String[events];
        int commits = 0;
        do {
            for (int i = 0; i < events; ++i) keys[i] = Integer.toString(ThreadLocalRandom.current().nextInt());
            session.transact(keys);
            ++commits;
        } while (System.nanoTime() - end < 0);
        session.awaitVisible();
        return commits;
    }
}
