// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.GroupUpdate.Acquire;
import io.millrace.GroupUpdate.AddReader;
import io.millrace.GroupUpdate.SetResetting;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.BiConsumer;

/** Leaves in a group what a process leaves that is killed at a certain step. */
public final class Remains {
    private Remains() {}

    private static void write(ClientOptions options, GroupName group, BiConsumer<GroupCalls, GroupReplica> steps) {
        GroupCalls calls = new GroupCalls(new Core(options));
        try (GroupReplica replica = new GroupReplica(calls, group)) {
            replica.refresh();
            steps.accept(calls, replica);
        } finally {
            calls.core.close();
        }
    }

    /** The controller has the new configuration, but the group's log does not. */
    public static void ofReset(ClientOptions options, GroupName group, GroupConfig config) {
        write(options, group, (calls, replica) -> {
            replica.write(state -> List.of(new SetResetting(true)));
            calls.update(group, calls.fetch(group).with(config));
        });
    }

    /** The reader holds all segments. */
    public static void ofReader(ClientOptions options, GroupName group, String name) {
        write(
                options,
                group,
                (calls, replica) -> replica.write(state -> {
                    List<GroupUpdate> updates = new ArrayList<>(List.of(new AddReader(name)));
                    Lease.create(name, Lease.TAKEOVER_MIN).addHeartbeat(state, Map.of(), updates);
                    state.unassigned.keySet().forEach(segment -> updates.add(new Acquire(name, segment)));
                    return updates;
                }));
    }
}
