// SPDX-License-Identifier: Apache-2.0
//
// Keeps one controller's writes, with their values and ids, for the moments that are being taken
// (docs/formats/backup.md#the-moment). Thread rule: the session's executor.
#pragma once

#include <list>
#include <map>
#include <vector>

#include "common/metadata/metadata_store.h"
#include "proto/records/moments.pb.h"

namespace millrace::controller::store {

class WriteRecorder {
public:
    // A leader that has died never ends its recording. The oldest one gives way, and so does one that grows too large.
    static constexpr std::size_t kRecordingsMax = 4;
    static constexpr std::size_t kBytesMax = 64 * 1024 * 1024;

    // Call this before a write is sent.
    void note(metadata::Nonce nonce, const std::vector<metadata::Operation>& operations);
    // The id 0 says that the write will never take effect.
    void settle(metadata::Nonce nonce, metadata::ChangeId id);

    void begin(std::uint64_t moment);
    // `id` is that of a write which was sent after begin(). All writes from before begin() precede it.
    void confirm(std::uint64_t moment, metadata::ChangeId id);
    Result<records::RecordedWrites> collect(std::uint64_t moment, std::uint64_t first) const;
    void end(std::uint64_t moment);

private:
    struct Recording {
        std::uint64_t moment = 0;
        metadata::ChangeId since{};
        std::vector<records::RecordedWrites::Write> writes{};
        std::map<metadata::Nonce, std::size_t> unsettled{};  // indexes of writes
        std::size_t bytes = 0;
    };

    std::list<Recording> recordings_;
};

}  // namespace millrace::controller::store
