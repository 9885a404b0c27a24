// SPDX-License-Identifier: Apache-2.0
//
// Records a log's requests and answers against the disk trace. From those it derives what recovery must find, and may
// find, after a crash at any moment.
// Thread rule: pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/model/ids.h"

namespace millrace::crash {

// These values determine an entry's body.
struct Body {
    std::uint64_t number = 0;
    std::size_t size = 0;
};
// Every 8-byte word is unique across all entries, so tests detect misplaced bytes.
ByteBuffer bytes_of(const Body& body);

struct LogBounds {
    std::uint64_t epoch = 0;                                // the epoch of the last acknowledged takeover
    std::vector<Body> sent;                                 // entries 1, 2, ... in order
    std::size_t promised = 0;                               // the length of the prefix of `sent` that must survive
    std::uint64_t first = 1;                                // the last acknowledged first index
    std::map<std::uint64_t, std::string> anchors{{1, ""}};  // the anchor for each first index that the log may have
};

class LogHistory {
public:
    // `at` is the number of disk events so far.
    void sent(std::size_t at, Body body) { add(at, Kind::kSent).body = body; }
    void acknowledged(std::size_t at) { add(at, Kind::kAcknowledged); }
    void asked_to_truncate(std::size_t at, std::uint64_t first, std::string anchor);
    void truncated(std::size_t at, std::uint64_t first) { add(at, Kind::kTruncated).number = first; }
    void owned(std::size_t at, std::uint64_t epoch) { add(at, Kind::kOwned).number = epoch; }
    // Records that recovery found the entries [first, next). They must survive from then on.
    void found(std::size_t at, std::uint64_t first, std::uint64_t next);

    LogBounds at(std::size_t events) const;
    // The history up to a crash after `events` disk events. The next process continues it.
    LogHistory past(std::size_t events) const;

private:
    enum class Kind : std::uint8_t { kSent, kAcknowledged, kAskedToTruncate, kTruncated, kOwned, kFound };
    struct Happened {
        std::size_t at = 0;
        Kind kind = Kind::kSent;
        Body body;
        std::uint64_t number = 0;
        std::uint64_t next = 0;
        std::string anchor;
    };

    Happened& add(std::size_t at, Kind kind) { return happened_.emplace_back(Happened{at, kind, {}, 0, 0, {}}); }

    std::vector<Happened> happened_;
};

using Histories = std::map<ContainerId, LogHistory>;
using Bounds = std::map<ContainerId, LogBounds>;

Bounds bounds_at(const Histories& histories, std::size_t events);
Histories past_of(const Histories& histories, std::size_t events);

}  // namespace millrace::crash
