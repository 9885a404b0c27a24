// SPDX-License-Identifier: Apache-2.0
//
// The fake disk of one machine. It tracks durable and cached state separately, for both contents and names. Every call
// takes a random virtual time, and takes effect at some instant within it.
//
// Correct code must survive these faults without losing data that it reported as durable:
// - Crash: each unsynced write independently survives whole, in pieces (tear_bytes), or not at all. Unsynced sizes and
//   directory changes may likewise be lost. With corrupt_one_in, a surviving piece may have flipped bits, but only
//   within the written range.
// - Kill: the page cache survives, and calls in flight take partial effect. A later crash may undo them.
// - An unanswered call may have taken effect.
// - Slow disk: all calls slow down (slow_factor), or stall for seconds (stall()).
// - Full disk, at any moment (fill_up()): a call fails with kNoSpace and changes nothing.
// - kIo: a failed write takes partial effect, and a failed read returns nothing. A failed sync may permanently drop any
//   unsynced write: the cache still shows it, but no later sync makes it durable.
//
// Code must detect these faults and return an error instead of wrong data: flipped bits, and missing, shortened,
// swapped or foreign files (flip(), remove(), cut(), swap(), overwrite()).
//
// Only replicated data can survive a disk that lies about a sync, so tests must opt in (lie_about_sync_in).
// Thread rule: the world's thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/disk.h"
#include "common/sim/trace.h"

namespace millrace::sim {

struct DiskOptions {
    // The limit on the total size of all files.
    std::uint64_t capacity_bytes = 1ull << 40;
    // The unit in which a write tears. A real disk can tear at 512 bytes when it loses power.
    std::uint32_t tear_bytes = 4096;
    bool grants_direct = true;
    std::chrono::microseconds latency_min{20};
    std::chrono::microseconds latency_max{400};
    // One call in N takes a hundred times as long. 0: never.
    std::uint32_t slow_one_in = 200;
    // Multiplies the latency of every call.
    std::uint32_t slow_factor = 1;
    // A crash flips bits in one in N surviving pieces of unsynced writes. 0: never.
    std::uint32_t corrupt_one_in = 0;
};

struct DiskFaults {
    // The n-th call from now fails with kIo (1: the next; 0: none). Counts down, fires once.
    std::uint64_t fail_write_in = 0;
    std::uint64_t fail_sync_in = 0;
    std::uint64_t fail_read_in = 0;
    // The n-th sync from now reports success but does nothing.
    std::uint64_t lie_about_sync_in = 0;
    // The n-th rename from now takes effect but returns kNotFound, as when NFS retries after a lost reply.
    std::uint64_t lose_rename_answer_in = 0;
    // One call in N fails with kIo. 0: never.
    std::uint32_t fail_write_one_in = 0;
    std::uint32_t fail_sync_one_in = 0;
    std::uint32_t fail_read_one_in = 0;
    // One call in N stalls for up to stall_max. 0: never.
    std::uint32_t stall_one_in = 0;
    std::chrono::milliseconds stall_max{5000};
    // No file whose path begins with this opens, as on a mount that has gone away. Empty: all do.
    std::string unreachable{};
};

// The Disk of one process. After die() every call ends in kClosed and changes nothing.
class DiskSession : public Disk {
public:
    virtual void die() = 0;
};

class SimDisk {
public:
    struct Seams {
        Clock& clock;
        Trace& trace;
        std::uint64_t seed;
    };
    struct Image;  // a snapshot of the durable state: sim_disk_image.h
    class Impl;

    SimDisk(Seams seams, std::string name, DiskOptions options);
    ~SimDisk();

    DiskOptions& options();
    DiskFaults& faults();

    // Stalls all calls from now on: they have no effect and get no answer until `duration` has passed.
    void stall(std::chrono::nanoseconds duration);
    // Leaves only `leave_bytes` free. make_room() restores the capacity.
    void fill_up(std::uint64_t leave_bytes = 0);
    void make_room();

    // Only Node calls these.
    std::unique_ptr<DiskSession> attach();
    void lose_power();

    // The remaining methods are for tests. They act at once on both durable and cached state. REQUIRES: the files
    // exist.
    std::vector<std::string> files() const;  // full paths, sorted
    std::uint64_t used_bytes() const;
    ByteBuffer contents(const std::string& path) const;
    // The contents that are certain to survive a crash now; empty if the file's name is not durable.
    std::optional<ByteBuffer> durable_contents(const std::string& path) const;
    void overwrite(const std::string& path, std::uint64_t offset, ByteView bytes);
    void flip(const std::string& path, std::uint64_t offset, std::uint8_t mask);
    void cut(const std::string& path, std::uint64_t length);
    void remove(const std::string& path);
    void swap(const std::string& a, const std::string& b);
    // REQUIRES for load(): no process uses the disk, as right after crash().
    std::shared_ptr<const Image> image() const;
    void load(const Image& image);

private:
    std::shared_ptr<Impl> impl_;
};

}  // namespace millrace::sim
