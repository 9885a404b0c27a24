// SPDX-License-Identifier: Apache-2.0
//
// The controller's calls that involve key-value tables, including the recursive deletion of a scope
// (docs/protocol/controller.md). Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include "controller/scopes/scope_deletion.h"
#include "controller/service/protocol.h"

namespace millrace::controller::tables {

namespace pb = service::pb;

class TableService {
public:
    TableService(Runtime runtime, metadata::MetadataStore& metadata, store::StreamStore& streams,
                 segments::Segments& segments, workflow::Engine& engine)
        : clock_{runtime.clock},
          streams_{streams},
          store_{metadata, runtime.clock},
          lifecycle_{runtime, store_, segments},
          scopes_{runtime, metadata, streams, engine, store_, lifecycle_} {}

    Task<Result<pb::CreateKeyValueTableStatus>> create(pb::KeyValueTableConfig request);
    Task<Result<pb::SegmentRanges>> current_segments(pb::KeyValueTableInfo request);
    Task<Result<pb::KVTablesInScopeResponse>> list(pb::KVTablesInScopeRequest request);
    Task<Result<pb::KeyValueTableConfigResponse>> configuration(pb::KeyValueTableInfo request);
    Task<Result<pb::DeleteKVTableStatus>> remove(pb::KeyValueTableInfo request);
    Task<Result<pb::DeleteScopeStatus>> delete_scope_recursive(pb::ScopeInfo request);

    ScopeDeletion& scope_deletion() { return scopes_; }
    Lifecycle& lifecycle() { return lifecycle_; }

    // Continues the unfinished changes of all controllers in the background.
    Task<Result<void>> resume();
    // Ends all calls that are waiting for a change.
    void stop();
    // REQUIRES: the engine is stopped.
    Task<void> close();

private:
    Deadline deadline() const;
    // Answers as Lifecycle::create() would.
    Task<Result<bool>> would_create(StreamName name);
    Task<Result<std::optional<StoredTable>>> find(pb::KeyValueTableInfo info);

    Clock& clock_;
    store::StreamStore& streams_;
    TableStore store_;
    Lifecycle lifecycle_;
    ScopeDeletion scopes_;
};

}  // namespace millrace::controller::tables
