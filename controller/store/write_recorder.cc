// SPDX-License-Identifier: Apache-2.0
#include "controller/store/write_recorder.h"

#include <algorithm>

#include "common/runtime/mutant.h"

namespace millrace::controller::store {

void WriteRecorder::note(metadata::Nonce nonce, const std::vector<metadata::Operation>& operations) {
    if (recordings_.empty()) return;
    using Change = records::RecordedWrites::Write::Change;
    records::RecordedWrites::Write write;
    for (const metadata::Operation& operation : operations) {
        if (std::holds_alternative<metadata::Check>(operation)) continue;
        Change& change = *write.add_changes();
        change.set_path(path_of(operation));
        if (const auto* const create = std::get_if<metadata::Create>(&operation)) {
            change.set_value(create->value);
        } else if (const auto* const set = std::get_if<metadata::Set>(&operation)) {
            change.set_kind(Change::SET);
            change.set_value(set->value);
        } else {
            change.set_kind(Change::REMOVE);
        }
    }
    if (write.changes().empty()) return;
    for (Recording& recording : recordings_) {
        recording.unsettled[nonce] = recording.writes.size();
        recording.writes.push_back(write);
        recording.bytes += write.ByteSizeLong();
    }
    recordings_.remove_if([](const Recording& recording) { return recording.bytes > kBytesMax; });
}

void WriteRecorder::settle(metadata::Nonce nonce, metadata::ChangeId id) {
    for (Recording& recording : recordings_) {
        if (const auto write = recording.unsettled.extract(nonce)) recording.writes[write.mapped()].set_id(id.number());
    }
}

void WriteRecorder::begin(std::uint64_t moment) {
    if (std::ranges::count(recordings_, moment, &Recording::moment) == 0) recordings_.push_back({moment});
    if (recordings_.size() > kRecordingsMax) recordings_.pop_front();
}

void WriteRecorder::confirm(std::uint64_t moment, metadata::ChangeId id) {
    const auto recording = std::ranges::find(recordings_, moment, &Recording::moment);
    if (recording != recordings_.end() && recording->since == metadata::ChangeId{}) recording->since = id;
}

Result<records::RecordedWrites> WriteRecorder::collect(std::uint64_t moment, std::uint64_t first) const {
    // One more write has at most a megabyte, so the reply fits a gRPC message.
    constexpr std::size_t kPageBytes = 2 * 1024 * 1024;
    const auto recording = std::ranges::find(recordings_, moment, &Recording::moment);
    if (recording == recordings_.end() || recording->since == metadata::ChangeId{})
        return Error{ErrorCode::kFailedPrecondition, "it has restarted, or has written too much meanwhile"};
    records::RecordedWrites page;
    page.set_since(recording->since.number());
    page.set_count(recording->writes.size());
    std::size_t end = recording->writes.size();
    // Other sessions may see a write before this one gets the reply.
    if (!MR_MUTANT("moment.omits_pending")) {
        for (const auto& [nonce, index] : recording->unsettled) end = std::min(end, index);
    }
    for (std::size_t bytes = 0; first < end && bytes < kPageBytes; ++first)
        bytes += (*page.add_writes() = recording->writes[first]).ByteSizeLong() + 4;
    return page;
}

void WriteRecorder::end(std::uint64_t moment) {
    recordings_.remove_if([moment](const Recording& recording) { return recording.moment == moment; });
}

}  // namespace millrace::controller::store
