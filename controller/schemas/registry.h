// SPDX-License-Identifier: Apache-2.0
//
// Answers the calls of the schema registry (docs/formats/schemas.md). It keeps no state of its own: every change is one
// compare-and-set of the scope's index, so all controllers give the same answers. Parsing and comparing run on the
// blocking pool.
// Thread rule: the controller's executor. Lifetime: outlives its calls.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "common/base/recent.h"
#include "common/metadata/settled_store.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"

namespace millrace::controller::schemas {

class Registry {
public:
    // `may_store` tells whether all nodes know the registry's records. An older one could not delete their scope.
    Registry(Runtime runtime, metadata::MetadataStore& metadata, std::function<bool()> may_store)
        : runtime_{runtime}, nodes_{metadata, runtime.clock}, may_store_{std::move(may_store)} {}

    // `method` is one of the three in registry_terms.h, and lives forever. The registry's own refusals are in the
    // reply. Errors: kNotFound for a missing scope, kInvalidArgument, kUnavailable, and those of the metadata store.
    Task<Result<std::string>> call(std::string_view method, std::string body);

private:
    class Attempt;
    struct Snapshot;

    Runtime runtime_;
    metadata::SettledStore nodes_;
    const std::function<bool()> may_store_;
    Recent<std::string, std::shared_ptr<const Snapshot>> indexes_{4 * 1024 * 1024};  // by path; counts stored bytes
    // The other threads of the pool stay free for the disks, and this bounds the memory of parsed schemas.
    Permits parsing_{2};
    Permits changing_{1};
    std::size_t calls_ = 0;
};

}  // namespace millrace::controller::schemas
