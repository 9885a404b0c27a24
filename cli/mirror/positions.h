// SPDX-License-Identifier: Apache-2.0
//
// Copies the positions of reader groups and bookmarks. A program writes its output before it moves its position, so
// this class reads positions first, then the tails of all streams, and stores the positions once the copies are there.
// Thread rule: executor-confined, one call at a time. Lifetime: the constructor's arguments outlive it.
#pragma once

#include "cli/mirror/copy_calls.h"
#include "cli/mirror/stream_copy.h"
#include "client/group/state.h"

namespace millrace::mirror {

class Positions {
public:
    Positions(Sides& sides, const Patterns& patterns, std::map<StreamName, StreamCopy>& copies)
        : sides_{sides}, patterns_{patterns}, copies_{copies} {}

    // Prints the trouble of a single group or bookmark. REQUIRES: the copies include all streams of `source`, which is
    // newer than the last call.
    Task<Result<void>> copy_some(Listing source);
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
        std::optional<Position> read;      // newer than `tails_`
        std::optional<Position> waiting;   // for `tails_`
        std::optional<Position> stored;
        MonotonicTime stored_at{};
        std::string version;  // the BookmarkVersion for the next commit on the target, or empty
        std::string reported;
        bool reads_copies = false;  // at the last visit
    };

    Task<Result<void>> copy(Listing source, Account* account);
    // Reports a final error of one group or bookmark, and returns the errors that should end the call.
    Result<void> judge(const Owner& owner, Known& known, Result<void> done, Account* account);
    Task<Result<void>> measure_tails();
    Task<Result<void>> store_waiting();
    Task<Result<void>> list(Listing source);
    Task<Result<void>> visit(Owner owner, Known& known, bool is_last);
    Task<Result<std::optional<Position>>> read_group(Owner group);
    bool is_held(const Position& position) const;
    Task<Result<void>> store(Owner owner, Position position, Known& known);
    Task<Result<void>> store_group(Owner group, client::group::State state);
    Task<Result<void>> store_bookmark(Owner bookmark, Position wanted, Known& known);

    Sides& sides_;
    const Patterns& patterns_;
    std::map<StreamName, StreamCopy>& copies_;
    std::map<Owner, Known> known_;
    // The highest offsets in the bookmarks of each group's readers, by the group's id and generation.
    std::map<std::pair<std::string, std::int64_t>, Cuts> committed_;
    std::size_t turn_ = 0;
    std::optional<Cuts> tails_;
    MonotonicTime tails_due_;
    std::string tails_trouble_;
};

}  // namespace millrace::mirror
