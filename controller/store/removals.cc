// SPDX-License-Identifier: Apache-2.0
//
// The part of StreamStore that keeps a new stream apart from deleted ones of its name.
//
// Format 3 notes a deletion in the name's inner bucket of the list of retired names, and format 4 in the outer one.
// Controllers learn of format 4 one after another. So every removal raises the versions of both buckets, if both exist,
// and no inner bucket is created once the root has format 4.
#include "common/runtime/mutant.h"
#include "controller/store/paths.h"
#include "controller/store/retired_names.h"
#include "controller/store/stream_store.h"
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
    const DeepPath retired = retired_path(name);
    for (auto freshness = metadata::Freshness::kSession;; freshness = metadata::Freshness::kLatest) {
        MR_CO_TRY(const bool outer, co_await has_newest_format());
        const std::string& bucket = outer ? retired.outer : retired.bucket;
        MR_CO_TRY(const std::optional<metadata::Stat> stat, co_await metadata_.stat(bucket, freshness));
        if (stat) co_return metadata::Check{bucket, stat->version};
        MR_CO_TRY_VOID(co_await ensure({retired.outer}, purpose));
        if (outer) continue;
        MR_CO_TRY(const metadata::Version root, co_await read_format());
        MR_CO_TRY(const bool raised, co_await has_newest_format());
        if (raised) continue;
        std::vector<metadata::Operation> operations;
        operations.emplace_back(metadata::Check{std::string{kRoot}, root});
        operations.emplace_back(metadata::Create{retired.bucket, ""});
        const Result<void> made = co_await change(std::move(operations), purpose);
        if (!made && !made.error().is(ErrorCode::kAlreadyExists) && !made.error().is(ErrorCode::kVersionMismatch))
            co_return made.error();
    }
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
    const bool in_outer = same.path == retired.outer;
    std::vector<metadata::Operation> operations{same};
    MR_CO_TRY(metadata::Node outer, co_await metadata_.get(retired.outer));
    MR_CO_TRY(const std::optional<metadata::Stat> inner, co_await metadata_.stat(retired.bucket));
    if (inner && !(in_outer && MR_MUTANT("controller.removal_unseen_at_old_level")))
        operations.emplace_back(metadata::Set{retired.bucket, ""});
    if (next_number && in_outer) {
        MR_CO_TRY(RetiredNames names, RetiredNames::parse(retired.outer, outer.value));
        names.retire(name, *next_number);
        outer.value = names.encode();
    } else if (next_number) {
        // The name should have no record yet. Tolerate one, or the stream could never be deleted.
        MR_CO_TRY(const Noted noted, co_await noted_at(metadata_, retired.node));
        records::RetiredStreamRecord numbers;
        numbers.set_next_number(std::max(*next_number, noted.next_number));
        if (noted.version) operations.emplace_back(metadata::Remove{retired.node, *noted.version});
        operations.emplace_back(metadata::Create{retired.node, stored(numbers)});
    }
    operations.emplace_back(metadata::Set{retired.outer, std::move(outer.value), outer.stat.version});
    co_return operations;
}

// A concurrent deletion may retire segment numbers. If the new stream reused them, requests in flight for the old
// segments could reach it.
Task<Result<std::uint32_t>> StreamStore::first_number(StreamName name, std::vector<metadata::Operation>& operations) {
    const DeepPath retired = retired_path(name);
    MR_CO_TRY(const metadata::Check unchanged, co_await no_removal(name, Purpose::kOrdinary));
    MR_CO_TRY(const metadata::Node outer, co_await metadata_.get(retired.outer, metadata::Freshness::kLatest));
    MR_CO_TRY(const RetiredNames names, RetiredNames::parse(retired.outer, outer.value));
    operations.emplace_back(metadata::Check{retired.outer, outer.stat.version});
    MR_CO_TRY(const Noted noted, co_await noted_at(metadata_, retired.node));
    if (noted.version) operations.emplace_back(metadata::Remove{retired.node, *noted.version});
    // A controller of an older version leaves the outer bucket as it is.
    if (unchanged.path != retired.outer) operations.emplace_back(unchanged);
    co_return names.first_number(name, noted.next_number);
}

Task<Result<void>> StreamStore::finish_tidying(std::function<bool()> stopped) {
    MR_CO_TRY(const bool raised, co_await has_newest_format());
    MR_CHECK(raised);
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
