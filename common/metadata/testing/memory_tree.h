// SPDX-License-Identifier: Apache-2.0
//
// An in-memory tree for the fakes. Thread rule: like any value.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "common/metadata/tree_rules.h"

namespace millrace::metadata {

// A committed write, as the changes to apply to the preceding state of the tree.
struct TreeTransaction {
    ChangeId id;
    std::map<std::string, TreeChanges::Change> changes;
    std::vector<TreeEvent> events;
};

class MemoryTree final : public StatReader {
public:
    // See TreeChanges for `wraps`.
    explicit MemoryTree(bool wraps) : wraps_{wraps} { nodes_["/"] = Node{}; }
    MemoryTree() : MemoryTree{false} {}

    // Returns null if the node does not exist.
    const Node* find(std::string_view path) const {
        const auto found = nodes_.find(path);
        return found == nodes_.end() ? nullptr : &found->second;
    }
    Result<std::optional<Stat>> read(std::string_view path) override {
        const Node* node = find(path);
        return node == nullptr ? std::optional<Stat>{} : std::optional<Stat>{node->stat};
    }
    // Returns the children's names, sorted, without the reserved node.
    std::vector<std::string> names(std::string_view path) const;
    // Returns all paths, sorted, except the root and reserved paths.
    std::vector<std::string> paths() const;
    std::vector<std::string> ephemerals(SessionId owner) const;

    // Computes the transaction without changing the tree. The caller must still apply it.
    Result<TreeTransaction> decide(const std::vector<Operation>& operations, SessionId session, ChangeId id);
    void apply(const TreeTransaction& transaction);

    // The stat as callers see it, without the root's reserved child.
    Stat shown(std::string_view path, const Node& node) const {
        Stat stat = node.stat;
        if (path == "/" && find(kReservedRoot) != nullptr) --stat.children;
        return stat;
    }

private:
    bool wraps_;
    std::map<std::string, Node, std::less<>> nodes_;
};

}  // namespace millrace::metadata
