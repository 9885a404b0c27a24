// SPDX-License-Identifier: Apache-2.0
//
// Reads a schema registry. It uses only the oldest routes of Confluent's protocol, which its relatives have too.
// Thread rule: the executor of the runtime. Lifetime: outlives its calls.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/http/client/http_client.h"
#include "common/runtime/asio/thread_pool.h"
#include "common/schema/json.h"
#include "common/schema/registry_terms.h"
#include "proto/records/schemas.pb.h"

namespace millrace::mirror {

struct RegistryAddress {
    web::Url url;
    std::string login;    // USER:PASSWORD, a bearer token, or nothing
    std::string ca_file;  // empty: the system's certificates
};

// All calls may fail with kUnavailable, kPermissionDenied or kClosed.
class SourceRegistry {
public:
    struct Version {
        std::uint32_t number = 0;
        std::uint32_t id = 0;
        records::SchemaRecord schema{};
        bool has_metadata = false;
    };
    struct Settings {
        schema::Compatibility compatibility = schema::kInherited;
        schema::Switch normalize = schema::kUnset;
        std::string others{};  // the names of the settings that Millrace lacks
        bool operator==(const Settings&) const = default;
    };

    SourceRegistry(Clock& clock, RegistryAddress address);

    // Includes those that are deleted softly. kInvalidArgument: the address is no registry's.
    Task<Result<std::vector<std::string>>> subjects();
    // Maps each number to whether that version is deleted softly.
    Task<Result<std::map<std::uint32_t, bool>>> versions(std::string subject);
    // The number 0 means the newest. Errors: kNotFound; kUnsupported if the schema has rules or an unknown type.
    Task<Result<Version>> version(std::string subject, std::uint32_t number);
    // The subjects and numbers of the versions that have the id.
    Task<Result<std::multimap<std::string, std::uint32_t>>> holders_of(std::uint32_t id);
    // An empty subject stands for the whole registry.
    Task<Result<Settings>> settings(std::string subject);

    // Ends all calls within about a second.
    void interrupt() { http_.give_up_after({}); }

private:
    // The status 404 gives the value null.
    Task<Result<schema::Json>> get(std::string path);

    const RegistryAddress address_;
    web::Http http_;
    ThreadPool threads_{"mirror-schemas", 8};
};

}  // namespace millrace::mirror
