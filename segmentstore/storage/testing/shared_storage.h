// SPDX-License-Identifier: Apache-2.0
//
// In-memory long-term storage that several owners share in tests. An object appears atomically if its name is free.
// Calls take time and may fail, and finish() may report an error although it succeeded.
// Thread rule: one thread. Lifetime: the storage outlives its clients, which outlive their writers and calls.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>

#include "common/runtime/clock.h"
#include "common/runtime/random.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::storage {

// A value of N fails one call in N; 0 means never.
struct SharedStorageFaults {
    std::chrono::nanoseconds delay_max = std::chrono::milliseconds{1};
    std::uint64_t unavailable_in = 0;     // without effect
    std::uint64_t finish_unknown_in = 0;  // finish() fails with unknown fate
};

class SharedStorage {
public:
    SharedStorage(std::uint64_t seed, SharedStorageFaults faults) : random_{seed}, faults_{faults} {}

    class Client;
    // Returns one process's client, whose calls wait on `clock`.
    std::unique_ptr<Client> open(Clock& clock) { return std::make_unique<Client>(*this, clock); }

    void set_faults(SharedStorageFaults faults) { faults_ = faults; }
    // No more faults; calls still take a while.
    void heal() { faults_ = {.delay_max = faults_.delay_max}; }
    const std::map<ObjectName, Bytes>& objects() const { return objects_; }
    struct Counts {
        std::uint64_t reads = 0;
        std::uint64_t bytes_read = 0;
        std::uint64_t bytes_written = 0;
    };
    const Counts& counts() const { return counts_; }

private:
    class Writer;

    std::chrono::nanoseconds draw_delay();
    bool draw(std::uint64_t one_in) { return one_in != 0 && random_.one_in(one_in); }

    SeededRandom random_;
    SharedStorageFaults faults_;
    std::map<ObjectName, Bytes> objects_;
    Counts counts_;
};

class SharedStorage::Client final : public ObjectStorage {
public:
    Client(SharedStorage& storage, Clock& clock) : storage_{storage}, clock_{clock} {}

    // The process is dead: nothing it still does has any effect.
    void die() { dead_ = true; }

    Task<Result<std::unique_ptr<ObjectWriter>>> create(ObjectName name, Claim claim) override;
    Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) override;
    Task<Result<std::uint64_t>> size(ObjectName name) override;
    Task<Result<void>> remove(ObjectName name) override;
    Task<Result<std::vector<ObjectName>>> list(ContainerId container) override;

private:
    friend class SharedStorage::Writer;

    // Simulates the request's delay. An error means that the call has no effect.
    Task<Result<void>> call();

    SharedStorage& storage_;
    Clock& clock_;
    bool dead_ = false;
};

}  // namespace millrace::storage
