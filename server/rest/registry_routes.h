// SPDX-License-Identifier: Apache-2.0
//
// The REST protocol of Confluent's schema registry, under /registry/{scope}. The controller does the work.
// Thread rule: the controller's executor. Lifetime: a Call outlives its route's coroutine.
#pragma once

#include "common/schema/events.h"
#include "proto/records/schemas.pb.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

// A body holds a schema with its layout, as a JSON string.
inline constexpr telemetry::HttpLimits kRegistryLimits{24 * 1024, 2 * 1024 * 1024};

// Whether this is a path of the protocol without /registry/{scope} in front.
bool lacks_registry_scope(std::string_view path);
HttpResponse no_registry_route(const telemetry::HttpCall& call);
// The protocol takes application/octet-stream for JSON. A page of another origin cannot send that type.
bool is_generic_registry_body(const telemetry::HttpCall& call);
// Adds the field error_code, which the protocol's clients read, to an error of the REST API, and names the type of JSON
// that the client accepts.
HttpResponse in_registry_form(HttpResponse response, const telemetry::HttpCall& call);
// Sets the request's scope. The reply may be a refusal.
Task<Result<records::SchemaReply>> ask_registry(Call& call, records::SchemaRequest request);
Task<Result<records::SchemaReply>> ask_registry(client::ClientCore& client, std::string scope,
                                                records::SchemaRequest request);

Answer get_registry(Call& call);
Answer get_registry_id(Call& call);
Answer get_registry_version(Call& call);
Answer list_contexts(Call& call);
Answer list_schemas(Call& call);
Answer list_schema_types(Call& call);
Answer get_schema(Call& call);
Answer get_schema_text(Call& call);
Answer list_schema_subjects(Call& call);
Answer list_schema_versions(Call& call);
Answer list_subjects(Call& call);
Answer look_up_schema(Call& call);
Answer delete_subject(Call& call);
Answer list_versions(Call& call);
Answer register_schema(Call& call);
Answer get_version(Call& call);
Answer delete_version(Call& call);
Answer get_version_text(Call& call);
Answer list_referrers(Call& call);
// These serve the paths with and without a version or a subject.
Answer check_schema(Call& call);
Answer get_compatibility(Call& call);
Answer set_compatibility(Call& call);
Answer reset_compatibility(Call& call);
Answer get_registry_mode(Call& call);
// Without a body, this removes the mode.
Answer set_registry_mode(Call& call);

}  // namespace millrace::server::rest
