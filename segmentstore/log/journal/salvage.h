// SPDX-License-Identifier: Apache-2.0
//
// How recovery continues a log after it has skipped damaged batches or missing files (JournalVariant::salvage). Each
// lost entry gets an empty location, so that later entries keep their index. Pure.
#pragma once

#include "segmentstore/log/journal/recovery.h"

namespace millrace::log {

// Treats the missing entries before `next` as lost.
void skip_entries(RecoveredLog& log, Index next);
// Treats the needed entries that no file holds as lost. Returns false if their number is implausibly large.
bool mark_lost_front(RecoveredLog& log);
// Makes the log agree with the state that a file's first batch records.
void adopt_state(RecoveredLog& log, const LogStateItem& state);
// Assumes that records were lost, as many as needed for `record` to continue the log.
void bridge_gap(RecoveredLog& log, const RecordHeader& record);
// Raises the epoch of kLossLog through a record at the end of the tail.
void record_loss(Recovered& recovered);

}  // namespace millrace::log
