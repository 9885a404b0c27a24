// SPDX-License-Identifier: Apache-2.0
//
// Answers the calls of the schema registry (docs/formats/schemas.md). It keeps only caches: every change is one
// compare-and-set of the scope's index, so all controllers give the same answers. Parsing and comparing run on the
// blocking pool.
// Thread rule: the controller's executor. Lifetime: outlives its calls.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "common/base/recent.h"
#include "common/metadata/settled_store.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"
#include "proto/controller/typed_calls.h"

namespace millrace::controller::schemas {

struct Meaning;

class Registry {
public:
    Registry(Runtime runtime, metadata::MetadataStore& metadata) : runtime_{runtime}, nodes_{metadata, runtime.clock} {}

    // The registry's own refusals are in the reply.
    // Errors: kNotFound for a missing scope, kInvalidArgument, kUnavailable, and those of the metadata store.
    Task<Result<std::string>> call(const proto::SchemaCall& method, rpc::Request given);

private:
    class Attempt;
    struct Snapshot;

    Runtime runtime_;
    metadata::SettledStore nodes_;
    Recent<std::string, std::shared_ptr<const Snapshot>> indexes_{4 * 1024 * 1024};  // by path; counts stored bytes
    // By the scope's nonce and the schema's id and digest. An entry takes about 300 bytes.
    Recent<std::tuple<std::uint64_t, std::uint32_t, std::string>, std::shared_ptr<const Meaning>> meanings_{32'768};
    // The other threads of the pool stay free for the disks, and this bounds the memory of parsed schemas.
    Permits parsing_{2};
    Permits changing_{1};
    std::size_t calls_ = 0;
};

}  // namespace millrace::controller::schemas
