// SPDX-License-Identifier: Apache-2.0
//
// A test client that makes random requests to a container, as sessions do, and compares each outcome with a model.
// Thread rule: the container's executor. Lifetime: close() must have completed before destruction; the container
// outlives it.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/runtime/random.h"
#include "segmentstore/container/container.h"
#include "segmentstore/container/testing/container_model.h"

namespace millrace::container {

// Receives the findings of a client.
class ContainerJudge {
public:
    virtual void violation(std::string what) = 0;
    // Whether another owner has taken the container over by now.
    virtual bool replaced() const { return false; }
    // Called when an answer was sent that depends on operations up to `fact`. `asked_late` means that replaced() was
    // already true when the client asked.
    virtual void answered(std::uint64_t fact, bool asked_late) = 0;
    // Called when committed bytes could not be read.
    virtual void read_failed(const Error& error) = 0;

protected:
    ~ContainerJudge() = default;
};

class ContainerClient {
public:
    static constexpr std::size_t kWriters = 3;
    static constexpr std::size_t kAttributes = 2;

    // Makes every segment and every append of a test unique.
    struct Supply {
        std::int32_t last_incarnation = 0;
        std::uint64_t data_made = 0;
    };
    struct Options {
        std::vector<std::size_t> names;
        std::uint64_t large_one_in = 1000;
        std::uint64_t large_bytes_max = 1'500'000;
        bool seals_often = false;
    };
    struct Counts {
        std::uint64_t operations = 0;
        std::uint64_t cold_reads = 0;
        std::uint64_t shelf_lookups = 0;
    };

    ContainerClient(Executor executor, Clock& clock, Random& random, Container& container, ContainerModel& model,
                    Supply& supply, ContainerJudge& judge, Options options);

    // Makes one random request.
    void step();
    // Compares all segments with the model. Ends early when the container stops.
    Task<void> check();
    // Marks the container's process as dead, so that its later answers are ignored.
    void die() { dead_ = true; }
    Task<void> close();

    const Counts& counts() const { return counts_; }
    static std::string name_of(std::size_t name);

private:
    // A writer's set-up. It may have been superseded, or its segment deleted.
    struct Session {
        std::size_t name = 0;
        std::size_t writer = 0;
        std::int32_t incarnation = 0;
        WriterHandle handle;
    };

    std::string next_data(std::size_t size);
    std::size_t random_size();
    ModelSegment* find(std::size_t name);
    // Returns whether the container answered with the expected status.
    bool expect(const std::string& what, Status status, Status expected);
    // Notes the operation that was just admitted.
    void admitted(ModelOperation operation);
    // Reports the answer once `depends_on` is settled. From then on, operations up to `fact` must never be lost.
    void answer(Dependency depends_on, std::uint64_t fact);
    Task<void> check_segment(std::size_t name);

    void step_on(std::size_t name);
    // Takes the segment to the next stage of a short life.
    void age(std::size_t name);
    // Brings the segment and the attribute into memory, as a session does. Returns false if that failed.
    Task<bool> recall(std::size_t name, std::optional<AttributeId> id);
    // Makes the request at once, or after a recall.
    void with_attribute(std::size_t name, AttributeId id, std::function<void()> request);
    void disconnect(std::size_t name);

    void create(std::size_t name);
    void seal(std::size_t name);
    void remove(std::size_t name);
    void info(std::size_t name);
    void set_up(std::size_t name, std::size_t writer);
    void append(std::size_t session);
    void truncate(std::size_t name);
    void attribute(std::size_t name, std::size_t attribute);
    void set_attribute(std::size_t name, std::size_t attribute);
    void start_read(std::size_t name);
    Task<void> read(std::size_t name, std::int64_t offset, std::size_t length, ReadWait& wait);

    const Executor executor_;
    Clock& clock_;
    Random& random_;
    Container& container_;
    ContainerModel& model_;
    Supply& supply_;
    ContainerJudge& judge_;
    const Options options_;
    std::vector<Session> sessions_;
    std::list<ReadWait> waits_;
    Counts counts_;
    bool dead_ = false;
    Gate gate_;
};

}  // namespace millrace::container
