// SPDX-License-Identifier: Apache-2.0
//
// In-memory long-term storage that several owners share in tests. An object appears atomically if its name is free.
// A correct server survives these faults: calls take time and fail; a write or a removal that has failed takes effect
// anyway, at once or seconds later, in any order, and also after its process has died; the storage is full. No server
// survives lose() and go_back_to() unharmed, so a test must ask for them.
// Thread rule: one thread. Lifetime: the storage outlives its clients, which outlive their writers and calls.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/clock.h"
#include "common/runtime/random.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::storage {

// A value of N fails one call in N; 0 means never.
struct SharedStorageFaults {
    std::chrono::nanoseconds delay_max = std::chrono::milliseconds{1};
    std::uint64_t unavailable_in = 0;     // without effect
    std::uint64_t finish_unknown_in = 0;  // finish() fails with unknown fate
    // finish() or remove() fails, and takes effect later.
    std::uint64_t late_in = 0;
    // finish() succeeds at its second attempt, and the first takes effect later. A crash makes the writer forget that.
    std::uint64_t repeated_in = 0;
    std::chrono::nanoseconds late_min{0};
    std::chrono::nanoseconds late_max = std::chrono::seconds{2};  // both need allow_late_effects()
};

class SharedStorage {
public:
    using Objects = std::map<ObjectName, Bytes>;

    SharedStorage(std::uint64_t seed, SharedStorageFaults faults) : random_{seed}, faults_{faults} {}
    SharedStorage(const SharedStorage&) = delete;
    SharedStorage& operator=(const SharedStorage&) = delete;
    ~SharedStorage() { cancel_late_effects(); }

    class Client;
    // Returns one process's client, whose calls wait on `clock`.
    std::unique_ptr<Client> open(Clock& clock);

    // Late effects outlast any process, so they need the world's executor and clock. Both outlive the storage.
    void allow_late_effects(Executor executor, Clock& clock);
    void set_faults(SharedStorageFaults faults) { faults_ = faults; }
    // No more faults; calls still take a while, late effects still arrive, and the capacity stays.
    void heal() { faults_ = {.delay_max = faults_.delay_max}; }
    // Objects and their unfinished parts may take `bytes` together. The last `reserve` of them go to each Claim as in a
    // storage directory. A bucket with a quota has no reserve.
    void set_capacity(std::uint64_t bytes, std::uint64_t reserve = 0);

    // Drops a finished object without a word.
    void lose(ObjectName name);
    // Stores an object, unless the name is taken.
    void put(ObjectName name, Bytes bytes);
    // Replaces the contents with an earlier copy of objects(), and drops the late effects that are under way.
    void go_back_to(Objects copy);

    const Objects& objects() const { return objects_; }
    std::uint64_t used_bytes() const { return used_bytes_; }
    bool has_late_effects() const { return !late_.empty(); }
    // Names the first object that was written although its writer could know of a removal for its name; else empty.
    const std::string& violation() const { return violation_; }
    struct Counts {
        std::uint64_t reads = 0;
        std::uint64_t bytes_read = 0;
        std::uint64_t bytes_written = 0;
        std::uint64_t late_writes = 0;
        std::uint64_t late_removals = 0;
        std::uint64_t lacked_space = 0;
    };
    const Counts& counts() const { return counts_; }

private:
    class Writer;
    struct Removal {
        std::uint64_t client = 0;
        std::uint64_t newest_client = 0;  // at that moment
    };

    std::chrono::nanoseconds draw_delay();
    bool draw(std::uint64_t one_in) { return one_in != 0 && random_.one_in(one_in); }
    // Writes the object later, or removes it if there are no bytes.
    void do_late(ObjectName name, std::optional<Bytes> bytes);
    void cancel_late_effects();
    void check_name(ObjectName name, std::uint64_t client);

    SeededRandom random_;
    SharedStorageFaults faults_;
    Objects objects_;
    std::uint64_t capacity_ = UINT64_MAX;
    std::uint64_t reserve_ = 0;
    std::uint64_t used_bytes_ = 0;
    std::optional<Executor> late_executor_;
    Clock* late_clock_ = nullptr;
    std::map<std::uint64_t, Clock::TimerId> late_;
    std::uint64_t clients_ = 0;
    std::map<ObjectName, Removal> removals_;  // the first that was sent for each name
    std::string violation_;
    Counts counts_;
};

class SharedStorage::Client final : public ObjectStorage {
public:
    Client(SharedStorage& storage, Clock& clock) : storage_{storage}, clock_{clock}, number_{++storage.clients_} {}

    // The process is dead: no further call has any effect.
    void die() { dead_ = true; }
    // This process reads zeros, as from a broken mount. The objects stay intact.
    void set_garbled(bool garbled) { garbled_ = garbled; }

    Task<Result<std::unique_ptr<ObjectWriter>>> create(ObjectName name, Claim claim) override;
    Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) override;
    Task<Result<std::uint64_t>> size(ObjectName name) override;
    Task<Result<void>> remove(ObjectName name) override;
    Task<Result<std::vector<ObjectName>>> list(ContainerId container) override;
    bool is_short_of_space() const override { return clock_.now() < short_until_; }

private:
    friend class SharedStorage::Writer;

    // Simulates the request's delay. An error means that the call has no effect.
    Task<Result<void>> call();

    SharedStorage& storage_;
    Clock& clock_;
    const std::uint64_t number_;
    MonotonicTime short_until_;
    bool dead_ = false;
    bool garbled_ = false;
};

}  // namespace millrace::storage
