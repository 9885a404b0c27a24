// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.GroupUpdate.Acquire;
import io.millrace.GroupUpdate.AddReader;
import io.millrace.GroupUpdate.BeginCheckpoint;
import io.millrace.GroupUpdate.CancelCheckpoints;
import io.millrace.GroupUpdate.ClearCheckpointsBefore;
import io.millrace.GroupUpdate.Complete;
import io.millrace.GroupUpdate.Confirm;
import io.millrace.GroupUpdate.Range;
import io.millrace.GroupUpdate.Release;
import io.millrace.GroupUpdate.RemoveReader;
import io.millrace.GroupUpdate.SetDistance;
import io.millrace.GroupUpdate.SetPublished;
import io.millrace.GroupUpdate.SetResetting;
import io.millrace.GroupUpdate.Snapshot;
import io.millrace.GroupUpdate.Start;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** Encodes and decodes a group's updates (docs/formats/reader-group.md). Any thread. */
final class GroupCodec {
    /** The index is the update's type in the log. */
    private static final List<Class<? extends GroupUpdate>> TYPES = List.of(
            Start.class,
            Snapshot.class,
            AddReader.class,
            RemoveReader.class,
            Release.class,
            Acquire.class,
            SetDistance.class,
            Complete.class,
            Confirm.class,
            BeginCheckpoint.class,
            ClearCheckpointsBefore.class,
            SetPublished.class,
            SetResetting.class,
            CancelCheckpoints.class);

    private GroupCodec() {}

    static byte[] encode(GroupUpdate update) {
        GroupEncoder out =
                new GroupEncoder().u8(0).u8(TYPES.indexOf(update.getClass())).u8(0);
        if (update instanceof Start u) {
            out.revisions(
                    () -> out.array(inner -> write(inner, u.settings()))
                            .offsets(u.offsets())
                            .offsets(u.ends()),
                    () -> out.placed(u.offsets(), u.ranges()),
                    () -> out.bool(u.resetting()));
        } else if (update instanceof Snapshot u) {
            write(out, u.state());
        } else if (update instanceof SetDistance u) {
            out.revisions(() -> out.text(u.reader()).i64(u.distance()), () -> out.placed(u.lastRead(), u.ranges()));
        } else if (update instanceof Complete u) {
            out.revisions(
                    () -> out.text(u.reader()).text(u.segment()).futures(u.successors()), () -> out.ranges(u.ranges()));
        } else {
            out.revisions(() -> writeOnlyRevision(out, update));
        }
        return out.toBytes();
    }

    private static void writeOnlyRevision(GroupEncoder out, GroupUpdate update) {
        if (update instanceof AddReader u) out.text(u.reader());
        if (update instanceof RemoveReader u) out.text(u.reader()).offsets(u.offsets());
        if (update instanceof Release u) out.text(u.reader()).text(u.segment()).i64(u.offset());
        if (update instanceof Acquire u) out.text(u.reader()).text(u.segment());
        if (update instanceof Confirm u) {
            out.text(u.checkpoint()).text(u.reader()).offsets(u.offsets());
        }
        if (update instanceof BeginCheckpoint u) out.text(u.checkpoint());
        if (update instanceof ClearCheckpointsBefore u) out.text(u.checkpoint());
        if (update instanceof SetPublished u) out.bool(u.published());
        if (update instanceof SetResetting u) out.bool(u.resetting());
    }

    private static void write(GroupEncoder out, GroupSettings settings) {
        BiConsumer<StreamName, Map<SegmentId, Long>> bound =
                (stream, cut) -> out.text(stream).array(inner -> {
                    if (!cut.isEmpty()) inner.cut(stream, cut);
                });
        Supplier<GroupEncoder> first = () -> out.i64(settings.checkpointMillis())
                .i64(settings.refreshMillis())
                .map(settings.from(), bound)
                .map(settings.until(), bound);
        out.object(
                first::get,
                () -> first.get().i32(settings.pendingMax()),
                () -> out.count(settings.subscription().ordinal())
                        .i64(settings.generation())
                        .i64(settings.id().getMostSignificantBits())
                        .i64(settings.id().getLeastSignificantBits()));
    }

    private static void write(GroupEncoder out, GroupState state) {
        Consumer<GroupEncoder> checkpoints = inner -> inner.object(
                () -> inner.list(state.checkpoints, inner::text)
                        .map(state.missing, (name, readers) -> inner.text(name).list(readers, inner::text))
                        .map(
                                state.checkpointOffsets,
                                (name, offsets) -> inner.text(name).offsets(offsets))
                        .offsets(state.lastCheckpoint),
                () -> inner.bool(state.published));
        out.revisions(
                () -> out.array(inner -> write(inner, state.settings))
                        .array(checkpoints)
                        .map(state.distances, (name, distance) -> out.text(name).i64(distance))
                        .futures(state.future)
                        .map(state.assigned, (reader, held) -> out.text(reader).offsets(held))
                        .offsets(state.unassigned)
                        .offsets(state.ends),
                () -> out.offsets(state.lastRead).ranges(state.ranges),
                () -> out.bool(state.resetting));
    }

    /** Ignores trailing bytes. Relies on Java's rule that arguments are evaluated from left to right. */
    static GroupUpdate decode(byte[] bytes) {
        GroupDecoder head = new GroupDecoder(bytes);
        GroupDecoder.require(head.u8() == 0);
        int type = head.u8();
        GroupDecoder.require(head.u8() == 0);
        List<GroupDecoder> revisions = head.revisions();
        GroupDecoder in = revisions.get(0);
        GroupDecoder second = revisions.size() > 1 ? revisions.get(1) : null;
        Map<GroupSegment, Range> ranges = new TreeMap<>();
        return switch (type) {
            case 0 -> {
                GroupSettings settings = readSettings(in.array());
                Map<GroupSegment, Long> offsets = in.offsets();
                yield new Start(
                        settings,
                        second == null ? offsets : second.placed(ranges),
                        ranges,
                        in.offsets(),
                        revisions.size() > 2 && revisions.get(2).bool());
            }
            case 1 -> new Snapshot(readState(revisions));
            case 2 -> new AddReader(in.text());
            case 3 -> new RemoveReader(in.text(), in.offsets());
            case 4 -> new Release(in.text(), in.segment(), in.i64());
            case 5 -> new Acquire(in.text(), in.segment());
            case 6 -> new SetDistance(in.text(), in.i64(), second == null ? Map.of() : second.placed(ranges), ranges);
            case 7 -> new Complete(in.text(), in.segment(), in.futures(), second == null ? ranges : second.ranges());
            case 8 -> new Confirm(in.text(), in.text(), in.offsets());
            case 9 -> new BeginCheckpoint(in.text());
            case 10 -> new ClearCheckpointsBefore(in.text());
            case 11 -> new SetPublished(in.bool());
            case 12 -> new SetResetting(in.bool());
            case 13 -> new CancelCheckpoints();
            default -> throw GroupDecoder.damaged();
        };
    }

    private static GroupSettings readSettings(GroupDecoder array) {
        List<GroupDecoder> revisions = array.object();
        GroupSettings absent = GroupSettings.DEFAULT;
        // The second revision repeats the first.
        GroupDecoder in = revisions.get(Math.min(1, revisions.size() - 1));
        GroupDecoder third = revisions.size() > 2 ? revisions.get(2) : null;
        int subscription = third == null ? 0 : third.count();
        GroupDecoder.require(subscription < GroupConfig.Subscription.values().length);
        return new GroupSettings(
                in.i64(),
                in.i64(),
                readBounds(in),
                readBounds(in),
                revisions.size() > 1 ? in.i32() : absent.pendingMax(),
                GroupConfig.Subscription.values()[subscription],
                third == null ? absent.generation() : third.i64(),
                third == null ? absent.id() : new UUID(third.i64(), third.i64()));
    }

    private static Map<StreamName, Map<SegmentId, Long>> readBounds(GroupDecoder in) {
        return in.map(GroupSettings.byStream(), in::stream, stream -> {
            GroupDecoder cut = in.array();
            return cut.isAtEnd() ? Map.of() : cut.cut(stream);
        });
    }

    private static GroupState readState(List<GroupDecoder> revisions) {
        GroupState state = new GroupState();
        GroupDecoder in = revisions.get(0);
        state.settings = readSettings(in.array());
        List<GroupDecoder> checkpoints = in.array().object();
        GroupDecoder inner = checkpoints.get(0);
        inner.list(state.checkpoints, inner::text);
        inner.map(state.missing, inner::text, name -> inner.list(new TreeSet<String>(), inner::text));
        inner.map(state.checkpointOffsets, inner::text, name -> inner.offsets());
        state.lastCheckpoint = inner.offsets();
        state.published = checkpoints.size() < 2 || checkpoints.get(1).bool();
        in.map(state.distances, in::text, name -> in.i64());
        state.future.putAll(in.futures());
        in.map(state.assigned, in::text, reader -> in.offsets());
        state.unassigned.putAll(in.offsets());
        state.ends.putAll(in.offsets());
        if (revisions.size() > 1) {
            state.lastRead.putAll(revisions.get(1).offsets());
            state.ranges.putAll(revisions.get(1).ranges());
        }
        state.resetting = revisions.size() > 2 && revisions.get(2).bool();
        return state;
    }
}
