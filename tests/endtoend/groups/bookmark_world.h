// SPDX-License-Identifier: Apache-2.0
//
// Programs that copy the stream kFirst into two others with a bookmark, and the checker of their output. Each copy of
// an event names its batch, so the checker can compare what the programs were told with what the streams have.
// Thread rule: the world's thread.
#pragma once

#include "client/bookmark/bookmark_calls.h"
#include "client/reader/consumer.h"
#include "client/reader/reader_core.h"
#include "client/transaction/transaction_core.h"
#include "tests/endtoend/groups/group_world.h"

namespace millrace::testing {

inline const BookmarkName kBookmark{"s", "g"};
inline const std::array<StreamName, 2> kOutputs{{{"s", "x"}, {"t", "y"}}};

// An EventReader for coroutines. stop() must have completed before destruction.
class SimReader {
public:
    SimReader(Clock& clock, std::shared_ptr<client::ReaderCore> core)
        : clock_{clock},
          core_{std::move(core)},
          consumer_{core_->handover(), core_->start_position(), [this] { core_->resume(); }} {}

    Task<Result<EventReader::Next>> next(std::chrono::milliseconds timeout);
    const Position& position() const { return consumer_.position(); }
    Task<void> stop() { return core_->stop(); }

private:
    Clock& clock_;
    const std::shared_ptr<client::ReaderCore> core_;
    client::Consumer consumer_;
};

// Returns the stream's payloads from `from` or its head, up to `until` or its tail.
Task<Result<std::vector<std::string>>> payloads_of(client::ClientCore& client, StreamName stream,
                                                   std::optional<Position> from = {},
                                                   std::optional<Position> until = {});
Task<Result<std::shared_ptr<client::TransactionCore>>> begin_on(client::ClientCore& client, StreamName stream,
                                                                std::chrono::milliseconds lease);

class BookmarkWorld : public GroupWorld {
public:
    BookmarkWorld(std::uint64_t seed, bool on_nodes);
    ~BookmarkWorld();

    // The program ends at the end of its input, or when the test asks it to leave.
    GroupApp& start_alone();
    GroupApp& start_in_group(GroupReaderOptions options);
    void kill_program(GroupApp& app);
    bool is_committing(const GroupApp& app) { return work_[&app].is_committing; }

    // Returns an empty string if both outputs have exactly the `expected` events, with each key in order, and agree
    // with the outcomes of all commits.
    std::string check_outputs(const std::set<EventId>& expected);
    // REQUIRES: the input is sealed.
    std::set<EventId> events_before(const std::vector<Position>& positions);

private:
    enum class Verdict : std::uint8_t { kNotCommitted, kUnknown, kCommitted };
    struct Batch {
        std::size_t events = 0;
        Verdict verdict = Verdict::kNotCommitted;
    };
    struct Work {
        std::size_t batch = 0;
        client::TransactionCores transactions;
        bool is_committing = false;
    };
    using Commit = std::function<Task<Result<void>>(client::TransactionCores)>;

    GroupApp& start_program(std::function<Task<Result<void>>(GroupApp&)> run);
    Task<Result<void>> copy_alone(GroupApp& app);
    Task<Result<void>> copy_from(GroupApp& app, client::BookmarkCore& bookmark, SimReader& reader);
    Task<Result<void>> copy_in_group(GroupApp& app, GroupReaderOptions options);
    Task<Result<void>> copy_event(GroupApp& app, std::string payload);
    Task<Result<void>> commit_work(GroupApp& app, Commit commit);
    Task<void> drop_work(const GroupApp& app);

    std::vector<Batch> batches_;
    std::map<const GroupApp*, Work> work_;
};

}  // namespace millrace::testing
