// SPDX-License-Identifier: Apache-2.0
//
// Decides about the objects that a recovered container neither uses nor knows as dead
// (docs/internals/decisions/recovery.md, "Leftovers"). Thread rule: one executor. Lifetime: references outlive the
// call.
#pragma once

#include <vector>

#include "server/recovery/salvage.h"

namespace millrace::recovery {

// Makes garbage of the objects that provably hold nothing but dead or recovered bytes, and reports the segments whose
// events the others hold. Call it before apply_states(). Errors: kUnsupported, those of the storage.
Task<Result<void>> sort_leftovers(storage::ObjectStorage& storage, const std::vector<storage::ObjectName>& listed,
                                  SalvagedContainer& salvaged);

// Pure. The objects that the image neither uses nor removes.
std::vector<storage::ObjectName> kept_leftovers(const std::vector<storage::ObjectName>& listed,
                                                const ContainerImage& image);

}  // namespace millrace::recovery
