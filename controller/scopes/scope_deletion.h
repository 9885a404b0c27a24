// SPDX-License-Identifier: Apache-2.0
//
// Deletes a scope with everything in it (docs/formats/controller-metadata.md#key-value-tables-and-deleted-scopes). A
// mark first closes the scope to new streams, reader groups and tables. Any controller can then empty and remove it.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include "controller/tables/lifecycle.h"
#include "controller/workflow/engine.h"

namespace millrace::controller::tables {

class ScopeDeletion {
public:
    ScopeDeletion(Runtime runtime, metadata::MetadataStore& metadata, store::StreamStore& streams,
                  workflow::Engine& engine, TableStore& tables, Lifecycle& lifecycle);

    // Succeeds if the scope does not exist, or is newer than the ticket.
    Task<Result<void>> remove(std::string scope, proto::Ticket ticket, Deadline deadline);
    // Errors: as for StreamStore::delete_scope().
    Task<Result<void>> remove_if_empty(std::string scope, proto::Ticket ticket, Deadline deadline);

    // See ControllerOptions::drop_groups.
    using DropGroups = std::function<Task<Result<void>>(std::string scope)>;
    void set_drop_groups(DropGroups drop) { drop_groups_ = std::move(drop); }

    // Its second argument fails if the scope is no longer marked.
    using RemoveBookmarks = std::function<Task<Result<void>>(std::string scope, std::function<Task<Result<void>>()>)>;
    void set_remove_bookmarks(RemoveBookmarks remove) { remove_bookmarks_ = std::move(remove); }

    // Continues the unfinished deletions of all controllers in the background.
    Task<Result<void>> resume();
    void stop() { jobs_.stop(); }
    Task<void> close() { return jobs_.close(); }

private:
    using RemoveOne = Task<Result<void>> (ScopeDeletion::*)(StreamName);

    Task<Result<void>> mark(std::string scope, proto::Ticket ticket);
    // Returns the operations that mark a scope whose node has this value.
    Task<Result<store::Operations>> marking(std::string scope, std::string value);
    Task<Result<bool>> is_marked(std::string scope);
    Task<Result<void>> confirm_mark(std::string scope);
    Task<Result<void>> empty_and_remove(std::string scope);
    Task<Result<void>> remove_each(std::string scope, std::string_view kind, RemoveOne remove_one);
    Task<Result<void>> remove_stream(StreamName name);
    Task<Result<void>> remove_group(StreamName name);
    Task<Result<void>> remove_table(StreamName name);
    Deadline step_deadline() const { return Deadline::after(runtime_.clock, std::chrono::seconds{30}); }

    Runtime runtime_;
    metadata::SettledStore nodes_;
    store::StreamStore& streams_;
    workflow::Engine& engine_;
    TableStore& tables_;
    Lifecycle& lifecycle_;
    RemoveBookmarks remove_bookmarks_;
    DropGroups drop_groups_;
    workflow::Jobs jobs_;
};

}  // namespace millrace::controller::tables
