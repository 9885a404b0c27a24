// SPDX-License-Identifier: Apache-2.0
//
// One attempt to answer a table request. It implements the protocol's rules (docs/protocol/wire.md, "Table segments").
// Thread rule: the container's executor. Lifetime: the arguments outlive the call, and no other call of the same
// container runs meanwhile.
#pragma once

#include <optional>

#include "common/wire/messages.h"
#include "segmentstore/tables/request.h"
#include "segmentstore/tables/state.h"

namespace millrace::tables {

class Call {
public:
    // `state` is null while the tables are not open.
    Call(const Request& request, container::Container& container, State* state, TableMetrics& metrics)
        : request_{request},
          container_{container},
          state_{state},
          metrics_{metrics},
          segment_{container.find(segment_of(request))} {}

    // Tries to answer from memory. Returns nothing if the state must first open, load cold keys or let the local store
    // catch up, or if the request needs from_store().
    std::optional<Answer> from_memory();
    // Adds a valid request's cold keys to `keys`. REQUIRES: the state is not null.
    void add_cold_keys(State::Keys& keys) const;
    // Answers a read. REQUIRES: from_memory() had no answer, no key is cold, and the state has caught up.
    Task<Result<Answer>> from_store();
    // The answer to give when the tables are unavailable.
    Answer failed(const Error& error) const;

private:
    static constexpr char kTokenVersion = 1;

    // The rows of a reply, before their large values are loaded.
    struct Entries {
        std::vector<wire::TableEntry> all;
        std::vector<std::size_t> large;  // indexes into `all`
        std::size_t reply_bytes = 0;

        void add(std::string_view key, const Row& row);
    };

    // Defined in call.cc.
    bool is_table() const { return segment_ && !segment_->admitted.deleted && segment_->policy.is_table(); }
    TableId id() const { return segment_->key.number(); }
    std::size_t key_bytes() const { return segment_->policy.table_key_bytes(); }
    bool is_hashed() const { return key_bytes() == 0; }
    // Explains why the request's keys or values are invalid for this table. Empty if they are valid.
    std::string check_keys() const;
    Answer create(const wire::CreateTableSegment& message);
    std::optional<Answer> remove(const wire::DeleteTableSegment& message);
    std::optional<Answer> change(Change::Kind kind, std::int64_t expected_length);
    std::optional<Answer> change_once(const wire::ChangeTable& message);
    // Whether the keys are hot, and the local store can take another change.
    bool may_change() const;
    wire::TableVerdict check_version(const wire::TableKey& key) const;
    bool needs_write(Change::Kind kind, const wire::TableKey& key) const;
    Answer answer_with(const Receipt* receipt, const container::Dependency& depends_on) const;

    // Defined in call_reads.cc.
    std::optional<Answer> read_from_memory();
    std::optional<Answer> check_range(const wire::TableIteratorArgs& args) const;
    std::optional<Answer> check_delta(const wire::ReadTableEntriesDelta& message) const;
    std::optional<Answer> get(const wire::ReadTable& message) const;
    Entries hot_entries(const wire::ReadTable& message) const;
    Task<Result<void>> load_large_values(Entries& entries) const;
    Task<Result<Answer>> iterate(const wire::TableIteratorArgs& args, std::int32_t count, bool with_values) const;
    Task<Result<Answer>> delta(const wire::ReadTableEntriesDelta& message) const;

    // The dependency of an answer that changes nothing.
    container::Dependency fact() const;
    Answer illegal(std::string why) const;
    Answer unsupported(const char* operation) const;
    template <class Reply>
    Answer answer(Reply reply, const container::Dependency& depends_on) const {
        reply.request_id = id_of(request_);
        if constexpr (requires { reply.segment; }) reply.segment = segment_of(request_);
        Answer result{container::Status::kOk, depends_on};
        result.frame.reserve(64);
        wire::encode(reply, result.frame);
        return result;
    }
    template <class Reply>
    Answer answer(Reply reply) const {
        return container_.stopped() ? Answer{} : answer(std::move(reply), fact());
    }

    const Request& request_;
    container::Container& container_;
    State* const state_;
    TableMetrics& metrics_;
    const std::shared_ptr<const container::Segment> segment_;
};

}  // namespace millrace::tables
