// SPDX-License-Identifier: Apache-2.0
//
// Keeps a late request from bringing a deleted object back, or from reaching a later scope of the same name
// (docs/internals/decisions/controllers.md#late-and-repeated-requests). Every removal rewrites the name's bucket in the
// list of retired names. A scope has the name {scope, ""} there. Thread rule: the store's executor.
#pragma once

#include <string>
#include <vector>

#include "common/metadata/settled_store.h"
#include "common/model/segment_name.h"
#include "proto/controller/ticket.h"

namespace millrace::controller::store {

using Operations = std::vector<metadata::Operation>;

// Returns the state of the name's bucket, which it creates if need be.
Task<Result<metadata::Stat>> removals_of(metadata::SettledStore& nodes, StreamName name, Purpose purpose);

// Returns the operation that belongs into the removal of a scope, a table or a bookmark. It fails with kVersionMismatch
// after another removal in the bucket.
Task<Result<metadata::Set>> note_removal(metadata::SettledStore& nodes, StreamName name);

// Returns a check that fails once the scope may have been removed. kNotFound: it is missing, or newer than the ticket.
Task<Result<metadata::Check>> same_scope(metadata::SettledStore& nodes, std::string scope, proto::Ticket ticket);

// Returns the checks that belong into the creation of an object whose node is `path`.
// Errors: as for same_scope(); proto::outdated_ticket() if the object is missing, and may have been removed since.
Task<Result<Operations>> creation_checks(metadata::SettledStore& nodes, StreamName name, std::string path,
                                         proto::Ticket ticket);

}  // namespace millrace::controller::store
