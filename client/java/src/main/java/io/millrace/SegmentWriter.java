// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Writes one segment's blocks exactly once. It keeps each block until the store acknowledges it. After a reconnect, the
 * store reports this writer's last event number, which shows which blocks it has already.
 */
final class SegmentWriter implements Link.Flow {
    /** Bounds what a broken connection makes the writer send again. */
    private static final int WINDOW_BYTES = 16 << 20;

    private static final int SMALL_BLOCKS_MAX = 4;
    /** A store drops a writer's acknowledgements when a set-up from a broken connection arrives late. */
    private static final int SET_UP_AGAIN_SECONDS = 30;

    private final WriterCore owner;
    private final Core core;
    private final Staging.Slot slot;
    private final Locations.Key key;
    private final Tokens.Need need;
    private final String name;
    private final UUID id = TopicKeys.withHashTag(UUID.randomUUID());
    private final Retry retry;

    /** The unacknowledged blocks are those of sent, and then those of toResend. */
    private final Deque<Block> sent = new ArrayDeque<>(SMALL_BLOCKS_MAX);

    private final Deque<Block> toResend = new ArrayDeque<>(0);
    private long unacknowledgedBytes;
    private long lastEvent;
    private boolean storedAny;
    /** To keep the order, a large event waits for the unacknowledged blocks, and staged blocks wait for it. */
    private @Nullable LargeEvent large;

    private long largeEvents;

    /** False only while there is neither a flow nor any step that will lead to one. */
    private boolean busy;

    private @Nullable Link link;
    private Tokens.@Nullable Token token;
    private long flow;
    /** The store has answered a set-up on this connection. */
    private boolean accepted;
    /** The store has answered the latest set-up. */
    private boolean ready;

    private boolean waitsForRoom;
    private int silentSeconds;
    private long repliesAtSetUp;

    SegmentWriter(WriterCore owner, Staging.Slot slot) {
        this.owner = owner;
        this.slot = slot;
        core = owner.core;
        key = new Locations.Key(owner.stream, slot.segment.id());
        need = new Tokens.Need(owner.stream, true);
        name = owner.nameOf(slot.segment.id());
        retry = core.segmentRetry(owner.connected);
    }

    /** Sends the staged events, after a set-up if necessary. */
    void work() {
        if (ready) {
            pump();
        } else if (!busy) {
            attempt();
        }
    }

    /** Ends the flow, and hands over the blocks that were sent without an acknowledgement. */
    List<Block> surrender() {
        detach();
        List<Block> blocks = new ArrayList<>(toResend);
        toResend.clear();
        if (large != null) blocks.add(large.cancel());
        large = null;
        return blocks;
    }

    private void attempt() {
        if (large != null && toResend.isEmpty() && !large.hasBegun() && owner.topic.isTopic()) {
            // The writer accepted the event before its stream became a topic. It takes no more, but sends the others.
            Block block = large.cancel();
            large = null;
            owner.staging.fail(RecordFrames.tooLarge());
            owner.staging.settle(List.of(block), RecordFrames.tooLarge());
        }
        busy = !owner.isStopped() && (owner.staging.hasEvents(slot) || large != null || !toResend.isEmpty());
        if (!busy) {
            retry.restartClock();
            return;
        }
        retry.trying();
        core.locations
                .find(key)
                .thenCompose(store -> start(store).whenComplete((nothing, failure) -> {
                    if (failure != null) core.locations.suspect(key, store);
                }))
                .whenComplete((nothing, failure) -> {
                    if (failure != null) again(failure);
                });
    }

    private CompletableFuture<Void> start(Endpoint store) {
        if (large != null && toResend.isEmpty()) return large.attempt(store).thenAccept(this::uploaded);
        return core.tokens.get(need, store).thenAccept(fresh -> {
            if (owner.isStopped()) return;
            link = core.appends.to(store, candidate -> candidate.admit(id));
            setUp(link, fresh);
        });
    }

    private void uploaded(LargeEvent.Outcome outcome) {
        if (large == null) return;
        if (outcome != LargeEvent.Outcome.STORED) {
            owner.handOver(slot, !storedAny, outcome == LargeEvent.Outcome.GONE_IN_DOUBT);
            return;
        }
        Block block = large.cancel();
        large = null;
        storedAny = true;
        retry.worked();
        owner.staging.settle(List.of(block), null);
        attempt();
    }

    /** Appends wait for the reply: if the store has dropped earlier ones, they would be stored after a gap. */
    private void setUp(Link on, Tokens.Token with) {
        on.detach(flow);
        ready = false;
        waitsForRoom = false;
        silentSeconds = 0;
        repliesAtSetUp = on.replies();
        token = with;
        flow = on.attach(this);
        on.send(Wire.setUp(id, name), flow, with.text());
    }

    private void detach() {
        if (link != null) link.detach(flow);
        link = null;
        flow = 0;
        accepted = false;
        ready = false;
        recall();
    }

    private void recall() {
        owner.blocksInFlight -= sent.size();
        while (!sent.isEmpty()) toResend.addFirst(sent.removeLast());
    }

    private void again(Throwable failure) {
        if (owner.isStopped()) return;
        retry.backOff(failure, "writing segment " + name).thenRun(this::attempt).whenComplete((nothing, last) -> {
            if (last != null) owner.fail(MillraceException.of(last));
        });
    }

    @Override
    public void onEnd(MillraceException reason) {
        if (link != null) core.locations.suspect(key, link.store);
        detach();
        // An idle writer has not failed, and connects again for its next event.
        if (toResend.isEmpty() && large == null && !owner.staging.hasEvents(slot)) {
            attempt();
        } else {
            again(reason);
        }
    }

    @Override
    public void onReply(Wire.Reply reply) {
        silentSeconds = 0;
        if (reply instanceof Wire.Appended appended) {
            onAppended(appended);
        } else if (reply instanceof Wire.SetUp setUp && !ready && setUp.writer().equals(id)) {
            onSetUp(setUp.lastEvent());
        } else if (reply instanceof Wire.Refusal refusal) {
            onRefusal(refusal, Objects.requireNonNull(link).store);
        } else {
            onEnd(Wire.malformed("a reply that does not answer an append"));
        }
        pump();
    }

    private void onSetUp(long lastStored) {
        recall();
        if (lastStored > lastEvent
                || toResend.stream()
                        .anyMatch(
                                block -> block.lastEvent - block.events < lastStored && lastStored < block.lastEvent)) {
            owner.fail(Wire.malformed("the event number " + lastStored + ", which ends no append to " + name));
            return;
        }
        accepted = true;
        ready = true;
        retry.connected();
        // A set-up alone is no progress, or a store that fails at each append would be retried without a pause.
        acknowledge(toResend, lastStored);
    }

    private void onAppended(Wire.Appended appended) {
        Block first = sent.peekFirst();
        boolean fits = ready
                && first != null
                && appended.writer().equals(id)
                && appended.previous() <= first.lastEvent - first.events
                && endsBlock(appended.event());
        if (fits) {
            owner.blocksInFlight -= acknowledge(sent, appended.event());
        } else {
            // A new set-up resolves any disagreement about what was sent.
            onEnd(Wire.malformed("an acknowledgement of other events than were sent"));
        }
    }

    private boolean endsBlock(long event) {
        for (Block block : sent) {
            if (block.lastEvent >= event) return block.lastEvent == event;
        }
        return false;
    }

    private void onRefusal(Wire.Refusal refusal, Endpoint store) {
        boolean gone = refusal.why() == Wire.Why.NO_SEGMENT;
        if (gone || refusal.why() == Wire.Why.SEALED) {
            // A store acknowledges the appends that it has stored before it refuses one. So only a segment that was
            // deleted before it answered the set-up leaves a doubt.
            boolean unanswered = gone && !ready;
            detach();
            owner.handOver(slot, !storedAny, unanswered && !toResend.isEmpty());
        } else if (refusal.why() == Wire.Why.TOKEN) {
            onEnd(core.tokens.refused(need, Objects.requireNonNull(token), refusal, store));
        } else {
            onEnd(refusal.toError(store));
        }
    }

    /** Returns the number of blocks that it has settled. */
    private int acknowledge(Deque<Block> blocks, long upTo) {
        List<Block> stored = new ArrayList<>(2);
        while (!blocks.isEmpty() && blocks.getFirst().lastEvent <= upTo) {
            unacknowledgedBytes -= blocks.getFirst().bytes;
            stored.add(blocks.remove());
        }
        if (stored.isEmpty()) return 0;
        storedAny = true;
        retry.worked();
        owner.staging.settle(stored, null);
        return stored.size();
    }

    @Override
    public void onRoom() {
        waitsForRoom = false;
        pump();
    }

    private boolean isIdle() {
        return ready && sent.isEmpty() && !waitsForRoom;
    }

    @Override
    public boolean hasMoved() {
        return !isIdle() && core.locations.hasMoved(key, Objects.requireNonNull(link).store);
    }

    @Override
    public void onSecond() {
        Link on = Objects.requireNonNull(link);
        if (isIdle()) {
            // Only keep a token at hand. A set-up could fail a writer that has nothing left to write.
            core.tokens.atHand(need, on.store);
            return;
        }
        ++silentSeconds;
        // A store that throttles this writer looks like one that is frozen or has lost its log. The controller knows.
        if (silentSeconds >= Link.SILENT_SECONDS && hasMoved()) {
            onEnd(on.movedError());
        } else if (ready) {
            if (silentSeconds >= SET_UP_AGAIN_SECONDS && !waitsForRoom) {
                setUp(on, Objects.requireNonNull(token));
            } else {
                renewToken(on);
            }
        } else if (on.replies() != repliesAtSetUp) {
            // The store may be throttling the appends ahead of this set-up.
            repliesAtSetUp = on.replies();
            if (silentSeconds > Link.SILENT_SECONDS) silentSeconds = Link.SILENT_SECONDS;
        } else if (!accepted && silentSeconds > StoreCalls.REPLY_SECONDS_MAX) {
            on.shut(on.error("did not answer in time"));
        } else if (!accepted && silentSeconds > 1 && retry.isOverIn(0)) {
            onEnd(on.error("did not answer in time"));
        }
    }

    /** Sets up again, behind the appends in flight, as soon as the set-up's token has a successor. */
    private void renewToken(Link on) {
        Tokens.Token used = Objects.requireNonNull(token);
        if (used.text().isEmpty() || used.age() < used.usableNanos() / 2) return;
        Tokens.Token next = core.tokens.atHand(need, on.store);
        if (next == null) {
            // The controller is away or has refused the user, and the next attempt finds out which.
            detach();
            attempt();
        } else if (next != used) {
            setUp(on, next);
        }
    }

    private void pump() {
        if (ready) renewToken(Objects.requireNonNull(link));
        while (ready && !waitsForRoom && link != null) {
            if (!link.hasRoom(flow)) {
                waitsForRoom = true;
                link.waitForRoom(flow);
                return;
            }
            Block block = toResend.poll();
            if (block == null) block = nextBlock();
            if (block == null) break;
            sent.add(block);
            ++owner.blocksInFlight;
            link.send(Wire.append(id, block), flow, "");
        }
        if (ready && large != null && sent.isEmpty() && toResend.isEmpty()) {
            detach();
            attempt();
        }
    }

    /** A lone event leaves at once. Under load, events wait for an acknowledgement or until they fill a block. */
    private @Nullable Block nextBlock() {
        if (large != null || unacknowledgedBytes >= WINDOW_BYTES) return null;
        boolean mayBeSmall = sent.isEmpty() || owner.blocksInFlight < SMALL_BLOCKS_MAX;
        Block block = owner.staging.take(slot, mayBeSmall ? 1 : Block.FULL_BYTES);
        if (block == null) return null;
        if (block.isLarge()) {
            large = new LargeEvent(core, key, retry, block, name, id, ++largeEvents);
            return null;
        }
        lastEvent += block.events;
        block.lastEvent = lastEvent;
        unacknowledgedBytes += block.bytes;
        return block;
    }
}
