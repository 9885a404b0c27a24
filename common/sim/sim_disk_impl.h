// SPDX-License-Identifier: Apache-2.0
//
// The state behind SimDisk, shared with the files and locks that processes hold.
// Thread rule: the world's thread.
#pragma once

#include <list>
#include <set>

#include "common/runtime/random.h"
#include "common/sim/sim_disk_image.h"

namespace millrace::sim {

// A change to a file's contents that is not yet known to be durable.
struct Change {
    enum class Kind : std::uint8_t { kWrite, kZero, kResize };
    Kind kind = Kind::kWrite;
    std::uint64_t offset = 0;  // for kResize, the new size
    std::uint64_t length = 0;
    ByteBuffer bytes;          // for kWrite, the data
    bool as_write = false;     // for kZero: the program wrote the zeros, so a crash may corrupt them
    std::uint64_t number = 0;  // the order in which the changes took effect
};

struct Inode {
    SparseBytes cached;   // what reads see
    SparseBytes durable;  // certain to survive a crash
    std::list<Change> unsynced;
};
using InodePtr = std::shared_ptr<Inode>;

// A file creation, rename or removal that is not yet known to be durable.
struct NameChange {
    std::string from;  // empty for a creation
    std::string to;    // empty for a removal
    InodePtr inode;
    std::uint64_t number = 0;
};

struct SessionState {
    bool alive = true;
    std::set<std::string> locks;
    // Writes that were requested but have not taken effect yet.
    std::list<std::pair<InodePtr, const Change*>> under_way;
};

class SimDisk::Impl {
public:
    Impl(Seams seams, std::string name, DiskOptions options)
        : clock{seams.clock}, trace{seams.trace}, name{std::move(name)}, random{seams.seed}, options{options} {}

    std::chrono::nanoseconds latency(std::uint64_t bytes = 0);
    void note(std::string_view what, const std::string& path, std::uint64_t a = 0, std::uint64_t b = 0);

    InodePtr find(const std::string& path) const;
    std::uint64_t used() const;
    bool is_directory(const std::string& path) const { return path == "/" || directories.contains(path); }

    // REQUIRES: the path is a directory.
    bool is_empty(const std::string& directory) const;

    // Returns whether this call fails, either because the countdown ends or at random.
    bool strikes(std::uint64_t& countdown, std::uint32_t one_in = 0) {
        if (countdown > 0 && --countdown == 0) return true;
        return one_in > 0 && random.one_in(one_in);
    }

    // Puts a change into the cache and remembers it as unsynced.
    void take_effect(Inode& inode, Change change);
    // Applies the whole change.
    static void apply(SparseBytes& to, const Change& change);
    // Applies a random part of the change, possibly with flipped bits if `crashed`. Returns false if nothing survived.
    bool apply_in_part(SparseBytes& to, const Change& change, bool crashed);
    void flip_bits(SparseBytes& in, std::uint64_t begin, std::uint64_t end);
    void apply_name(std::map<std::string, InodePtr>& names, const NameChange& change);

    void end_session(SessionState& session);
    void lose_power();

    Clock& clock;
    Trace& trace;
    std::string name;
    SeededRandom random;
    DiskOptions options;
    DiskFaults faults;

    std::map<std::string, InodePtr> cached_names;
    std::map<std::string, InodePtr> durable_names;
    std::list<NameChange> unsynced_names;
    std::set<std::string> directories;
    // The directories that were ever locked. Their LOCK file appears only in listings.
    std::set<std::string> lock_files;
    std::uint64_t last_change = 0;
    MonotonicTime stalled_until{};
    std::optional<std::uint64_t> capacity_before_fill_up;
};

// Removes doubled and trailing slashes, and dots.
std::string clean_path(const std::string& path);
std::string parent_of(const std::string& path);

}  // namespace millrace::sim
