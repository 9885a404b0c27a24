// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;

/**
 * Finds the history to which the offsets in a group's state belong. The state names none. But a recovery also ends the
 * history of the group's log, so a log that has not grown since then has offsets from before the recovery. Its methods
 * block.
 */
final class GroupHistory {
    private final Positions positions;
    private final GroupReplica replica;
    private final boolean predatesRestore;

    /** The replica is fresh. */
    GroupHistory(Core core, GroupReplica replica) {
        positions = new Positions(core);
        this.replica = replica;
        predatesRestore = visible(replica.group.stream()).lastEndedAt(replica.revision());
    }

    int in(StreamName stream) {
        return predatesRestore ? visible(stream).lastEnded() : visible(stream).current();
    }

    /** Call this before any write to the log, except that of a reset. Throws if the group lies behind lost events. */
    void check() {
        if (!predatesRestore) return;
        GroupState state = replica.state();
        for (StreamName stream : state.settings.from().keySet()) {
            Histories histories = visible(stream);
            try {
                String what = "the position of reader group " + replica.group;
                histories.check(what, stream, GroupSegment.cutOf(state.active(), stream), histories.lastEnded());
            } catch (MillraceException misfit) {
                throw new MillraceException(misfit.code(), misfit.getMessage() + ". Reset the group");
            }
        }
    }

    /** A deleted or forbidden stream has no histories here, because the caller's next step reports it better. */
    private Histories visible(StreamName stream) {
        try {
            return positions.histories(stream);
        } catch (MillraceException failure) {
            if (failure.code() == Code.NOT_FOUND || failure.code() == Code.PERMISSION_DENIED) return Histories.NONE;
            throw failure;
        }
    }
}
