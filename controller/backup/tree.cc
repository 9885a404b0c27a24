// SPDX-License-Identifier: Apache-2.0
#include "controller/backup/tree.h"

#include <utility>
#include <vector>

#include "common/metadata/tree_rules.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"

namespace millrace::controller::backup {

namespace {

// Collects operations into transactions that stay within the store's limits.
class Batches {
public:
    Batches(metadata::SettledStore& store, metadata::Check guard) : store_{store}, guard_{std::move(guard)} {}

    Task<Result<void>> add(metadata::Operation operation, std::size_t value_bytes = 0) {
        const std::size_t bytes = path_of(operation).size() + value_bytes + metadata::kOperationBytes;
        if (operations_.size() >= metadata::kMaxMultiOperations / 2 || bytes_ + bytes > metadata::kMaxMultiBytes / 2) {
            MR_CO_TRY_VOID(co_await send());
        }
        operations_.push_back(std::move(operation));
        bytes_ += bytes;
        co_return ok();
    }

    Task<Result<metadata::ChangeId>> send() {
        std::vector<metadata::Operation> operations = std::exchange(operations_, {});
        operations.insert(operations.begin(), guard_);
        bytes_ = 0;
        co_return co_await store_.multi(std::move(operations));
    }

private:
    metadata::SettledStore& store_;
    const metadata::Check guard_;
    std::vector<metadata::Operation> operations_;
    std::size_t bytes_ = 0;
};

void add_parents(Tree& tree, std::string_view existing) {
    for (const auto& entry : tree) {
        std::string_view parent = metadata::parent_of(entry.first);
        while (parent != "/" && parent != existing && tree.try_emplace(std::string{parent}).second) {
            parent = metadata::parent_of(parent);
        }
    }
}

bool holds_subscriber(const TreeNode& node) {
    records::ReaderGroupRecord group;
    return group.ParseFromString(node.value) && store::is_subscriber(group);
}

// A subscriber's cut names its group by the change that created the group's node, and that differs in the new store.
void rename_readers(records::RetentionSetRecord& set, const std::map<std::uint64_t, std::uint64_t>& new_ids) {
    const auto readers = std::exchange(*set.mutable_readers(), {});
    for (const records::SubscriberCutRecord& reader : readers) {
        const auto id = new_ids.find(reader.group());
        if (id == new_ids.end()) continue;
        records::SubscriberCutRecord& kept = *set.add_readers();
        kept = reader;
        kept.set_group(id->second);
    }
}

}  // namespace

Listed classify(const std::string& path) {
    if (!path.starts_with(store::kScopes)) return {};
    std::vector<std::string> names;
    for (std::string_view rest = path; rest != "/"; rest = metadata::parent_of(rest)) {
        if (auto name = store::listed_name(metadata::name_of(rest))) names.push_back(std::move(*name));
    }
    using Kind = Listed::Kind;
    if (names.size() == 1 && path == store::scope_path(names[0]).node) return {Kind::kScope, {names[0], ""}};
    if (names.size() != 2) return {};
    const StreamName name{names[1], names[0]};
    if (path == store::stream_path(name).node) return {Kind::kStream, name};
    if (path == store::reader_group_path({name.scope, name.stream}).node) return {Kind::kReaderGroup, name};
    if (path == store::table_path(name).node) return {Kind::kTable, name};
    return {};
}

Task<Result<void>> write_tree(metadata::SettledStore& store, Tree tree, metadata::Check guard) {
    add_parents(tree, guard.path);
    Batches batches{store, std::move(guard)};
    std::map<std::uint64_t, std::uint64_t> new_ids;
    std::map<std::string, records::RetentionSetRecord> with_readers;
    const std::string retention = std::string{store::kRetention} + "/";
    for (const auto& [path, node] : tree) {
        records::RetentionSetRecord set;
        if (path.starts_with(retention) && set.ParseFromString(node.value) && !set.readers().empty()) {
            with_readers.emplace(path, std::move(set));
            continue;
        }
        MR_CO_TRY_VOID(co_await batches.add(metadata::Create{path, node.value}, node.value.size()));
        const Listed::Kind kind = classify(path).kind;
        if (kind == Listed::Kind::kScope && node.rewritten) {
            MR_CO_TRY_VOID(co_await batches.add(metadata::Set{path, node.value}, node.value.size()));
        } else if (kind == Listed::Kind::kReaderGroup && holds_subscriber(node)) {
            // Two subscribers of one transaction would have the same id.
            MR_CO_TRY(const metadata::ChangeId created, co_await batches.send());
            new_ids[node.created.number()] = created.number();
        }
    }
    for (auto& [path, set] : with_readers) {
        rename_readers(set, new_ids);
        MR_CO_TRY_VOID(co_await batches.add(metadata::Create{path, set.SerializeAsString()}, set.ByteSizeLong()));
    }
    MR_CO_TRY_VOID(co_await batches.send());
    co_return ok();
}

Task<Result<void>> remove_tree(metadata::SettledStore& store, std::string root, metadata::Check guard) {
    Tree tree;
    MR_CO_TRY_VOID(co_await read_tree(store, std::move(root), tree));
    Batches batches{store, std::move(guard)};
    for (auto node = tree.rbegin(); node != tree.rend(); ++node) {
        MR_CO_TRY_VOID(co_await batches.add(metadata::Remove{node->first}));
    }
    MR_CO_TRY_VOID(co_await batches.send());
    co_return ok();
}

}  // namespace millrace::controller::backup
