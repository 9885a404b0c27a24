// SPDX-License-Identifier: Apache-2.0
//
// Planted defects. Tests break one container rule at a time to prove that the simulator notices.
#pragma once

namespace millrace::container {

// Only tests set these flags.
struct ContainerMutations {
    bool reply_without_waiting = false;         // outcomes depend on nothing, so replies run ahead of the log
    bool answer_without_proof = false;          // an owner that may have been replaced answers from memory
    bool truncate_at_snapshot = false;          // truncates the log at the snapshot's position instead of its cursor
    bool remove_before_anchor = false;          // removes the old snapshot before the log names the new one
    bool show_before_last_entry = false;        // treats an operation as committed once its first entry is committed
    bool snapshot_admitted_attributes = false;  // snapshots include event numbers of uncommitted appends
    bool keep_credits = false;                  // a stopped container keeps the credits of uncommitted operations
    bool ignore_first_of_epoch = false;         // replay continues an unfinished operation across owners
    bool forget_late_objects = false;           // looks for a replaced owner's late objects only once
};

}  // namespace millrace::container
