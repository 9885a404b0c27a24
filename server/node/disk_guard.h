// SPDX-License-Identifier: Apache-2.0
//
// Makes sure that a node's bookie runs on the disk that the cluster knows, in its newest state
// (docs/internals/decisions/repair.md). A bookie that has lost entries without noticing would tell a takeover that they
// never existed. So each start compares the data directory with its record in ZooKeeper, and a running node keeps that
// record up to date. Thread rule: one executor. Lifetime: call admit(), open the bookie, call claim(), and only then
// let the bookie serve. close() must have completed before the guard or the bookie is destroyed; `sessions` outlive the
// guard.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "common/cluster/node_report.h"
#include "common/metadata/sessions.h"
#include "segmentstore/log/bookie/bookie.h"
#include "server/node/disk_records.h"
#include "server/node/disk_state.h"

namespace millrace::server {

struct DiskGuardOptions {
    std::string directory;  // the data directory
    std::uint32_t node = 0;
    std::uint64_t place = 0;  // see Registration::place
    std::string address{};    // see DiskRecord::address
    // Accept a disk other than the recorded one (--replace-node).
    bool replace = false;
    // The cluster keeps no new events on built-in bookies, so any disk will do.
    bool is_dispensable = false;
    // Lift the doubt that has this number: --trust-disk.
    std::uint64_t trust = 0;
    // The number of the cluster's logs.
    std::uint32_t logs = 0;
    std::chrono::nanoseconds session_timeout = std::chrono::seconds{10};
    // See DiskRecord::birth. A copy made file by file has another one.
    std::function<std::uint64_t()> birth = [] { return std::uint64_t{0}; };
    // Called once if the node must exit, because a copy has taken its place, or it or ZooKeeper has gone back in time.
    std::function<void(const Error&)> on_lost = [](const Error&) {};
};

// For an empty data directory without a node number. kFailedPrecondition: a node with a disk has had this address.
Task<Result<void>> refuse_known_address(Runtime runtime, metadata::Sessions& sessions, std::string directory,
                                        std::string address);

class DiskGuard {
public:
    // A rollback by less than this may go unnoticed.
    static constexpr std::chrono::seconds kRecordEvery{1};
    // An idle node reads its record this often. A busy one also saves the record's latest sequence number on its disk.
    static constexpr std::chrono::seconds kCompareEvery{5};
    static constexpr std::chrono::milliseconds kSlowSync{250};
    // How long record_stop() waits for ZooKeeper.
    static constexpr std::chrono::seconds kStopTimeout{1};

    DiskGuard(Runtime runtime, metadata::Sessions& sessions, DiskGuardOptions options);

    // Decides whether the directory may start as this node, and changes nothing in it. Waits for ZooKeeper, and for the
    // session of a dead predecessor to end.
    // Errors: kFailedPrecondition (says what to do), kClosed, kCorrupt, kUnsupported, those of Disk.
    Task<Result<void>> admit();
    // Makes the bookie distrust its ledgers unless the directory is certainly complete. Then makes this directory the
    // recorded one, which locks every copy of it out. Errors: as admit().
    Task<Result<void>> claim(bookie::Bookie& bookie);

    // Lifts the present doubt within kRecordEvery, as --trust-disk does at a start.
    void trust() { trust_asked_ = stored_.record.doubt() != 0; }

    // Ends an admit() or claim() that waits for ZooKeeper, with kClosed.
    void interrupt() { interrupted_ = true; }

    // Returns one entry per part of /health that concerns the disk. A healthy part has an empty sentence.
    std::vector<cluster::Trouble> troubles() const;

    // Records the journal's final state. REQUIRES: the bookie is closed, and the sessions are still open.
    Task<void> record_stop();
    // Waits for calls to ZooKeeper, so close the sessions first.
    Task<void> close();

private:
    std::string named_directory() const;
    bool may_replace() const { return options_.replace || options_.is_dispensable; }
    bool is_recorded_incarnation() const;
    bool is_copy() const;
    Error restored_zookeeper(const StoredDisk& found) const;
    Task<Result<void>> read_record(metadata::SettledStore& store);
    Task<Result<void>> wait_until_alone(metadata::SettledStore& store);
    // Why the journal may lack entries that this node has confirmed; empty: it has them all.
    std::string reason_to_doubt() const;
    Task<Result<void>> take_record(metadata::SettledStore& store, std::uint64_t incarnation);

    // Returns false if the guard is closing.
    Task<bool> pause();
    Task<void> keep_record();
    Task<Result<void>> update_record();
    Task<Result<void>> give_up_record(metadata::SettledStore& store, StoredDisk found);
    Task<void> watch_disk();

    const Runtime runtime_;
    metadata::Sessions& sessions_;
    const DiskGuardOptions options_;
    DiskStateFile file_;
    DiskState state_;
    StoredDisk stored_;  // as last read or written
    // The sequence of the newest update, whose answer may have been lost.
    std::uint64_t sent_sequence_ = 0;
    bookie::Bookie* bookie_ = nullptr;
    std::string waiting_;
    std::string doubt_;  // reason_to_doubt() at this start
    std::string save_error_;
    bool trust_asked_ = false;
    bool trusted_ = false;  // the record's doubt is out of date
    bool slow_ = false;
    bool claimed_ = false;
    bool interrupted_ = false;
    bool stopping_ = false;
    bool journal_closed_ = false;
    bool keeping_ = false;  // keep_record() runs
    Signal changed_;
    Gate gate_;
};

}  // namespace millrace::server
