// SPDX-License-Identifier: Apache-2.0
//
// The part of StreamStore that keeps a new stream apart from deleted ones of its name.
//
// A deletion is noted in the name's outer bucket of the list of retired names. Format 3 has a record for each name in
// an inner bucket instead, and so has a recovered tree. Those records count until finish_tidying() has moved them.
#include "common/runtime/mutant.h"
#include "controller/store/paths.h"
#include "controller/store/retired_names.h"
#include "controller/store/stream_store.h"
#include "controller/store/tickets.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

// Fits into one transaction, even with the longest names.
constexpr std::size_t kFoldedAtOnce = 500;

struct Noted {
    std::optional<metadata::Version> version;  // empty if the name has no record of its own
    std::uint32_t next_number = 0;
};

Task<Result<Noted>> noted_at(metadata::SettledStore& nodes, std::string path) {
    const Result<metadata::Node> node = co_await nodes.get(path, metadata::Freshness::kLatest);
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return Noted{};
    if (!node) co_return node.error();
    MR_CO_TRY(const auto record, parsed<records::RetiredStreamRecord>(path, node->value));
    co_return Noted{node->stat.version, record.next_number()};
}

}  // namespace

Task<Result<metadata::Check>> StreamStore::no_removal(StreamName name, Purpose purpose) {
    MR_CO_TRY(const metadata::Stat removals, co_await removals_of(metadata_, name, purpose));
    co_return metadata::Check{retired_path(name).outer, removals.version};
}

Task<Result<metadata::Check>> StreamStore::same_node(StreamName name, std::string path, metadata::ChangeId created) {
    MR_CO_TRY(metadata::Check same, co_await no_removal(name, Purpose::kMakesRoom));
    MR_CO_TRY(const std::optional<metadata::Stat> now, co_await metadata_.stat(path));
    if (!now) co_return Error{ErrorCode::kNotFound, path + " was deleted"};
    if (now->created != created) co_return Error{ErrorCode::kVersionMismatch, path + " was deleted and recreated"};
    co_return same;
}

Task<Result<std::vector<metadata::Operation>>> StreamStore::removal(StreamName name, metadata::Check same,
                                                                    std::optional<std::uint32_t> next_number) {
    const DeepPath retired = retired_path(name);
    std::vector<metadata::Operation> operations{same};
    MR_CO_TRY(metadata::Node outer, co_await metadata_.get(retired.outer));
    MR_CO_TRY(const std::optional<metadata::Stat> inner, co_await metadata_.stat(retired.bucket));
    // A controller that still runs with format 3 checks the inner bucket.
    if (inner && !MR_MUTANT("controller.removal_unseen_at_old_level"))
        operations.emplace_back(metadata::Set{retired.bucket, ""});
    if (next_number) {
        MR_CO_TRY(RetiredNames names, RetiredNames::parse(retired.outer, outer.value));
        names.retire(name, *next_number);
        outer.value = names.encode();
    }
    operations.emplace_back(metadata::Set{retired.outer, std::move(outer.value), outer.stat.version});
    co_return operations;
}

// A concurrent deletion may retire segment numbers. If the new stream reused them, requests in flight for the old
// segments could reach it.
Task<Result<std::uint32_t>> StreamStore::first_number(StreamName name, std::vector<metadata::Operation>& operations) {
    const DeepPath retired = retired_path(name);
    MR_CO_TRY_VOID(co_await no_removal(name, Purpose::kOrdinary));  // creates the bucket
    MR_CO_TRY(const metadata::Node outer, co_await metadata_.get(retired.outer, metadata::Freshness::kLatest));
    MR_CO_TRY(const RetiredNames names, RetiredNames::parse(retired.outer, outer.value));
    operations.emplace_back(metadata::Check{retired.outer, outer.stat.version});
    MR_CO_TRY(const Noted noted, co_await noted_at(metadata_, retired.node));
    if (noted.version) operations.emplace_back(metadata::Remove{retired.node, *noted.version});
    co_return names.first_number(name, noted.next_number);
}

Task<Result<void>> StreamStore::finish_tidying(std::function<bool()> stopped) {
    const std::string list{kRetired};
    MR_CO_TRY(const std::vector<std::string> outers, co_await metadata_.children(list, metadata::Freshness::kLatest));
    for (const std::string& name : outers) {
        const std::string outer = list + "/" + name;
        for (;;) {
            if (stopped()) co_return Error{ErrorCode::kClosed, "closing"};
            MR_CO_TRY(const std::vector<std::string> inners, co_await metadata_.children(outer));
            if (inners.empty()) break;
            for (const std::string& inner : inners) MR_CO_TRY_VOID(co_await fold_retired(outer, outer + "/" + inner));
        }
    }
    MR_CO_TRY(const metadata::Version version, co_await read_format());
    records::FormatRecord format = format_;
    format.set_tidy(true);
    std::vector<metadata::Operation> operations;
    operations.emplace_back(metadata::Set{std::string{kRoot}, format.SerializeAsString(), version});
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

Task<Result<void>> StreamStore::fold_retired(std::string outer, std::string bucket) {
    MR_CO_TRY(const metadata::Node node, co_await metadata_.get(outer));
    MR_CO_TRY(RetiredNames names, RetiredNames::parse(outer, node.value));
    MR_CO_TRY(const std::vector<std::string> entries, co_await metadata_.children(bucket));
    std::vector<metadata::Operation> operations;
    for (std::size_t i = 0; i < std::min(entries.size(), kFoldedAtOnce); ++i) {
        const std::string path = bucket + "/" + entries[i];
        MR_CO_TRY(const Noted noted, co_await noted_at(metadata_, path));
        if (!noted.version) continue;
        if (const auto name = listed_stream(entries[i]))
            names.retire(*name, names.first_number(*name, noted.next_number));
        operations.emplace_back(metadata::Remove{path, *noted.version});
    }
    if (!operations.empty()) operations.emplace_back(metadata::Set{outer, names.encode(), node.stat.version});
    if (entries.size() <= kFoldedAtOnce) operations.emplace_back(metadata::Remove{bucket});
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

}  // namespace millrace::controller::store
