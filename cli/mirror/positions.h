// SPDX-License-Identifier: Apache-2.0
//
// Copies the positions of reader groups and bookmarks. It stores a position only once the copies hold every event
// before it. While they lag, it keeps one position back until they have passed it.
// Thread rule: executor-confined, one call at a time. Lifetime: the constructor's arguments outlive it.
#pragma once

#include "cli/mirror/copy_calls.h"
#include "cli/mirror/stream_copy.h"
#include "client/group/state.h"

namespace millrace::mirror {

class Positions {
public:
    Positions(Sides& sides, const Patterns& patterns, const std::map<StreamName, StreamCopy>& copies)
        : sides_{sides}, patterns_{patterns}, copies_{copies} {}

    // Prints the trouble of a single group or bookmark.
    Task<Result<void>> copy_some(Listing source) { return copy(std::move(source), nullptr); }
    // Enters each group and bookmark in the account, and fails if a repeat may help.
    Task<Result<void>> copy_all(Listing source, Account& account) { return copy(std::move(source), &account); }

private:
    using Cuts = std::map<StreamName, Offsets>;  // by the source's names
    struct Owner {
        std::string scope;
        std::string name;
        bool is_group = true;
        auto operator<=>(const Owner&) const = default;
    };
    struct Position {
        Cuts cuts;
        std::optional<client::group::State> group{};      // without its readers
        std::map<StreamName, std::uint32_t> histories{};  // of a bookmark, for the positions that have the field
        bool operator==(const Position&) const = default;
    };
    struct Known {
        std::optional<Position> bookmark;  // as last listed
        std::optional<Position> waiting;
        std::optional<Position> stored;
        MonotonicTime stored_at{};
        std::string version;  // the BookmarkVersion for the next commit on the target, or empty
        std::string reported;
        bool reads_copies = false;  // at the last visit
    };

    Task<Result<void>> copy(Listing source, Account* account);
    Task<Result<void>> list(Listing source);
    Task<Result<void>> visit(Owner owner, Known& known, bool is_last);
    Task<Result<std::optional<Position>>> read_group(Owner group);
    bool is_held(const Position& position) const;
    Task<Result<void>> store(Owner owner, Position position, Known& known);
    Task<Result<void>> store_group(Owner group, client::group::State state);
    Task<Result<void>> store_bookmark(Owner bookmark, Position wanted, Known& known);

    Sides& sides_;
    const Patterns& patterns_;
    const std::map<StreamName, StreamCopy>& copies_;
    std::map<Owner, Known> known_;
    // The highest offsets in the bookmarks of each group's readers, by the group's id and generation.
    std::map<std::pair<std::string, std::int64_t>, Cuts> committed_;
    std::size_t turn_ = 0;
};

}  // namespace millrace::mirror
