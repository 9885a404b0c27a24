// SPDX-License-Identifier: Apache-2.0
//
// Reads that wait at the end of a segment. A client may wait on tens of thousands of segments, so a waiting read costs
// a few fields and no coroutine, and a commit visits only the reads that it can answer.
// Thread rule: the container's executor.
#pragma once

#include <cstdint>

#include <boost/intrusive/set.hpp>

namespace millrace::container {

class WaitingReader
    : public boost::intrusive::set_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
public:
    WaitingReader() = default;
    WaitingReader(const WaitingReader&) = delete;
    WaitingReader& operator=(const WaitingReader&) = delete;

    // The read has stopped waiting and can be answered. This runs in the middle of a commit, so defer the real work.
    virtual void on_readable() = 0;

protected:
    ~WaitingReader() = default;  // ends the wait

private:
    friend class WaitingReaders;
    std::int64_t offset_ = 0;
};

class WaitingReaders {
public:
    bool empty() const { return readers_.empty(); }
    // REQUIRES: `reader` is not already waiting.
    void add(WaitingReader& reader, std::int64_t offset) {
        reader.offset_ = offset;
        readers_.insert(reader);
    }
    // Wakes the readers that wait for a byte before `end`.
    void wake_before(std::int64_t end) {
        while (!readers_.empty() && readers_.begin()->offset_ < end) wake_first();
    }
    void wake_all() {
        while (!readers_.empty()) wake_first();
    }

private:
    void wake_first() {
        WaitingReader& reader = *readers_.begin();
        reader.unlink();
        reader.on_readable();
    }

    struct ByOffset {
        bool operator()(const WaitingReader& a, const WaitingReader& b) const { return a.offset_ < b.offset_; }
    };
    boost::intrusive::multiset<WaitingReader, boost::intrusive::compare<ByOffset>,
                               boost::intrusive::constant_time_size<false>>
        readers_;
};

}  // namespace millrace::container
