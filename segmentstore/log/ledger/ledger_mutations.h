// SPDX-License-Identifier: Apache-2.0
//
// Rules of logs on bookies that tests break, one at a time, to see that the simulator notices. Each has the name that
// it has in docs/internals/decisions/ledger.md.
#pragma once

namespace millrace::ledger {

// Only tests set any of these.
struct LedgerMutations {
    // ledger_end.h
    bool no_is_witness = false;    // "no such entry" is taken for a fence
    bool witness_forever = false;  // a member stays a witness after its connection ends
    bool coverage_low = false;     // recovery accepts one witness too few
    // ledger_writer.h
    bool no_check = false;          // a member is trusted again without a check
    bool header_on_quorum = false;  // a ledger is used when only a quorum has its header
    // ledger_log.h
    bool window_ignored = false;     // more entries are under way than a takeover expects
    bool copy_not_awaited = false;   // the old ledger ends before its last entries are safe in the next
    bool switch_counts_old = false;  // entries commit in the old ledger while a switch is undecided
    bool proof_in_switch = false;    // bookies prove ownership while a switch is undecided
    bool ack_out_of_order = false;   // an entry commits before an earlier one
};

}  // namespace millrace::ledger
