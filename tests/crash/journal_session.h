// SPDX-License-Identifier: Apache-2.0
//
// A simulated process that opens a journal, takes its logs over, and compares their contents with the expected bounds.
// Thread rule: the world's. Lifetime: the world and the runtime's disk outlive it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/sim/world.h"
#include "segmentstore/log/journal/journal.h"
#include "tests/crash/log_history.h"

namespace millrace::crash {

inline const std::string kJournalDirectory = "/data/journal";

struct FoundLog {
    std::uint64_t first = 1;
    std::uint64_t next = 1;
    std::uint64_t epoch = 0;
};

// The data that a log may lose silently when an unproven batch is damaged (docs/formats/journal.md).
struct Loss {
    std::uint64_t entries_from = UINT64_MAX;
    bool owner = false;
    bool truncation = false;
};
using Losses = std::map<ContainerId, Loss>;

// A durable entry with a damaged body. Only reading that entry fails, with an error that names the file.
struct UnreadableEntry {
    ContainerId log;
    std::uint64_t index = 0;
    std::string file;
};

class JournalSession {
public:
    JournalSession(sim::World& world, Runtime runtime);
    ~JournalSession() { close(); }

    // Opens the journal and takes over each of `logs`.
    Result<void> open(const Bounds& logs);
    // Reads all logs. Describes any violation of the bounds, or returns an empty string.
    std::string check(const Bounds& bounds, const Losses& losses = {},
                      const std::optional<UnreadableEntry>& unreadable = std::nullopt);
    // REQUIRES: open() has succeeded.
    log::DurableLog& log(ContainerId id) { return *logs_.at(id); }
    FoundLog found(ContainerId id);
    void close();

private:
    Task<std::string> check_log(ContainerId id, LogBounds bounds, Loss loss, std::optional<UnreadableEntry> unreadable);

    sim::World& world_;
    Runtime runtime_;
    log::JournalOptions options_;
    std::unique_ptr<log::Journal> journal_;
    std::map<ContainerId, std::unique_ptr<log::DurableLog>> logs_;
};

}  // namespace millrace::crash
