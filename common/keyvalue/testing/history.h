// SPDX-License-Identifier: Apache-2.0
//
// Checks one store against a model, over random sequences of writes, reads, snapshots, flushes, reopens, pins and
// crashes.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/base/unique_function.h"
#include "common/keyvalue/keyvalue.h"

namespace millrace::keyvalue {

// An engine with a disk of its own.
class Harness {
public:
    virtual ~Harness() = default;

    // The engine of the current process.
    virtual Engine& engine() = 0;
    virtual Runtime runtime() = 0;
    // An existing directory for the test's stores.
    virtual std::string directory() = 0;
    // Runs a coroutine to completion on the runtime's executor.
    virtual void run(UniqueFunction<Task<void>()> body) = 0;
    // Runs `body` and cuts the power during it or at its end. `body` must finish even on a dead disk, and the caller
    // must still close the old stores. Returns false, without running it, if the harness cannot crash.
    virtual bool crash_during(UniqueFunction<Task<void>()> body) = 0;
    // Whether an error's detail names the process that holds a directory.
    virtual bool names_pid(const std::string& detail) = 0;
    // The length of a random history. About one step in ten is a crash.
    virtual int steps() const { return 300; }
};

using HarnessFactory = std::function<std::unique_ptr<Harness>(std::uint64_t seed)>;

template <class F, class R = typename std::invoke_result_t<F&>::value_type>
R run_in(Harness& harness, F body) {
    auto result = std::make_shared<std::optional<R>>();
    harness.run([result, body = std::move(body)]() mutable -> Task<void> { result->emplace(co_await body()); });
    return std::move(**result);
}

void close_in(Harness& harness, Store& store);

struct HistoryOptions {
    std::uint64_t seed = 1;
    bool log = false;
    int steps = 300;
};

// Returns the violation, if any.
std::optional<std::string> run_history(Harness& harness, HistoryOptions options);

}  // namespace millrace::keyvalue
