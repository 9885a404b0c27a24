// SPDX-License-Identifier: Apache-2.0
//
// Merges small appends of one writer that arrived together into one append. A writer that sends each event in its own
// block then costs little more than one that batches. A run never waits for more appends.
// Thread rule: the session's executor.
#pragma once

#include <cstddef>
#include <limits>
#include <memory>
#include <utility>

#include "common/base/bytes.h"
#include "common/wire/append_assembler.h"
#include "segmentstore/container/container.h"
#include "segmentstore/port/requests.h"
#include "segmentstore/port/session_writer.h"

namespace millrace::segmentstore {

class AppendRun {
public:
    // Larger appends gain nothing from merging.
    static constexpr std::size_t kSmallBelow = 4 * 1024;
    // The container copies the data, so the run can reuse its buffer immediately.
    static constexpr std::size_t kBytesMax = 32 * 1024;

    // A conditional append is answered on its own.
    static bool may_hold(const wire::Append& append) {
        return append.data.size() < kSmallBelow && !append.expected_offset;
    }

    bool empty() const { return writer_ == nullptr; }
    // Whether the append may join the run. It may not if its event number does not rise, so that the container can
    // reject it.
    bool takes(const SessionWriter& writer, const wire::Append& append) const {
        return writer_.get() == &writer && may_hold(append) && append.event_number > events_.last &&
               append.event_count <= std::numeric_limits<std::int32_t>::max() - events_.count &&
               data_.size() + append.data.size() <= kBytesMax;
    }

    // REQUIRES: empty(), may_hold(append).
    void begin(std::shared_ptr<SessionWriter> writer, const wire::Append& append) {
        writer_ = std::move(writer);
        events_ = {append.event_number, append.event_number, append.event_count};
        first_request_ = last_request_ = append.request_id;
        data_.reserve(kSmallBelow);
        put(append.data);
    }
    // REQUIRES: takes(append).
    void add(const wire::Append& append) {
        events_.last = append.event_number;
        events_.count += append.event_count;
        last_request_ = append.request_id;
        data_.reserve(kBytesMax);
        put(append.data);
    }
    void clear() {
        writer_ = nullptr;
        // Free a large buffer: there are many connections, and most are idle.
        if (data_.capacity() > kSmallBelow) data_ = ByteBuffer{};
        data_.clear();
    }

    // REQUIRES for all accessors below: !empty().
    const std::shared_ptr<SessionWriter>& writer() const { return writer_; }
    // The result borrows the run's data, so it is valid until the run changes.
    Appends appends() const {
        Appends all;
        all.events = events_;
        all.data.add(Bytes{nullptr, data_.view()});
        all.is_borrowed = true;
        all.first_request = first_request_;
        all.last_request = last_request_;
        return all;
    }

private:
    void put(const wire::AppendData& data) {
        for (const Bytes& piece : data.pieces()) data_.append(piece);
    }

    std::shared_ptr<SessionWriter> writer_;
    container::EventNumbers events_;
    wire::RequestId first_request_ = 0;
    wire::RequestId last_request_ = 0;
    ByteBuffer data_;
};

}  // namespace millrace::segmentstore
