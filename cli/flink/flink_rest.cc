// SPDX-License-Identifier: Apache-2.0
#include "cli/flink/flink_rest.h"

#include <algorithm>

#include <nlohmann/json.hpp>

#include "common/base/text.h"
#include "common/http/client/http_client.h"

namespace millrace::cli::flink {
namespace {

using Json = nlohmann::json;

constexpr int kParallelismMax = 32'768;  // Flink's own limit

Error strange_reply(const std::string& path) {
    return {ErrorCode::kCorrupt, "the reply to " + path + " is not that of Flink's REST API"};
}

// Returns null for anything that is missing, so that lookups can be chained.
const Json& member(const Json& object, const std::string& name) {
    static const Json kNull;
    const auto found = object.find(name);
    return found == object.end() ? kNull : *found;
}

std::string text_in(const Json& value) { return value.is_string() ? value.get<std::string>() : ""; }

// Returns 0 for anything but a parallelism.
int parallelism_in(const Json& value) {
    return value.is_number_unsigned() && value.get<std::uint64_t>() <= kParallelismMax ? value.get<int>() : 0;
}

Error refusal(const std::string& path, const Reply& reply, const Json& body) {
    std::string why;
    if (const Json& errors = member(body, "errors"); errors.is_array()) {
        for (const Json& error : errors) why += text_in(error) + " ";
    }
    const auto mentions = [&](const char* word) { return why.find(word) != why.npos; };
    if (mentions("UnsupportedOperationException")) {
        return {ErrorCode::kUnsupported,
                "the job cannot change its parallelism while it runs: start it with 'jobmanager.scheduler: adaptive', "
                "and without reactive mode"};
    }
    if (reply.status == 401 || reply.status == 403) {
        return {ErrorCode::kPermissionDenied,
                "Flink's address answers " + path + " with " + std::to_string(reply.status) +
                    ". Give a valid login with --flink-token-file, or with --flink-user and --flink-password-file"};
    }
    const bool passes = reply.status >= 500 || reply.status == 409 || reply.status == 429 || reply.status == 307;
    if (why.empty() && !passes) return strange_reply(path);
    if (reply.status == 404 || mentions("FlinkJobNotFoundException")) return {ErrorCode::kNotFound, "no such job"};
    // Flink puts a stack trace behind the message.
    const std::string shown = web::quotable(trimmed(std::string_view{why}.substr(0, why.find("\n\tat "))));
    return {passes ? ErrorCode::kUnavailable : ErrorCode::kFailedPrecondition,
            "Flink answers with " + std::to_string(reply.status) + (shown.empty() ? "" : ": " + shown)};
}

Result<Json> ask(const Send& send, const std::string& path, const std::string& body = "") {
    MR_TRY(const Reply reply, send(path, body));
    Json parsed = Json::parse(reply.body, nullptr, false);
    if (reply.status != 200) return refusal(path, reply, parsed);
    if (parsed.is_discarded()) return strange_reply(path);
    return Result<Json>{std::move(parsed)};
}

// The name of a metric contains the name of its operator, which may contain anything.
std::string query_escaped(std::string_view text) {
    std::string escaped;
    for (const char letter : text) escaped += "%" + hex_digits(static_cast<unsigned char>(letter), 2);
    return escaped;
}

}  // namespace

bool is_id(const std::string& text) {
    return text.size() == 32 && std::ranges::all_of(text, [](char digit) { return hex_value(digit) >= 0; });
}

Result<std::vector<std::string>> FlinkRest::unfinished_jobs() {
    MR_TRY(const Json reply, ask(send_, "/jobs"));
    if (!member(reply, "jobs").is_array()) return strange_reply("/jobs");
    std::vector<std::string> ids;
    for (const Json& job : member(reply, "jobs")) {
        const std::string id = text_in(member(job, "id"));
        const std::string state = text_in(member(job, "status"));
        if (!is_id(id)) return strange_reply("/jobs");
        if (state != "FINISHED" && state != "CANCELED" && state != "FAILED") ids.push_back(id);
    }
    return ids;
}

Result<Job> FlinkRest::job(const std::string& id) {
    const std::string path = "/jobs/" + id;
    MR_TRY(const Json details, ask(send_, path));
    Job job{web::quotable(text_in(member(details, "state"))), {}};
    if (job.state.empty()) return strange_reply(path);
    if (job.state != "RUNNING") return job;
    MR_TRY(const Json requirements, ask(send_, path + "/resource-requirements"));
    const Json& vertices = member(details, "vertices");
    if (!vertices.is_array() || vertices.empty()) return strange_reply(path);
    for (const Json& one : vertices) {
        const std::string vertex_id = text_in(member(one, "id"));
        const Json& bounds = member(member(requirements, vertex_id), "parallelism");
        const Vertex vertex{vertex_id,
                            parallelism_in(member(one, "parallelism")),
                            parallelism_in(member(one, "maxParallelism")),
                            parallelism_in(member(bounds, "lowerBound")),
                            parallelism_in(member(bounds, "upperBound")),
                            web::quotable(text_in(member(one, "name")))};
        if (!is_id(vertex.id) || std::min({vertex.running, vertex.most, vertex.lower, vertex.upper}) == 0)
            return strange_reply(path);
        job.vertices.push_back(vertex);
    }
    return job;
}

Result<void> FlinkRest::set_bounds(const std::string& id, const std::vector<Vertex>& vertices) {
    Json body = Json::object();
    for (const Vertex& vertex : vertices)
        body[vertex.id]["parallelism"] = {{"lowerBound", vertex.lower}, {"upperBound", vertex.upper}};
    MR_TRY_VOID(ask(send_, "/jobs/" + id + "/resource-requirements", body.dump()));
    return ok();
}

Result<std::optional<std::uint64_t>> FlinkRest::backlog_bytes(const std::string& id,
                                                              const std::vector<Vertex>& vertices) {
    std::optional<std::uint64_t> total;
    for (const Vertex& vertex : vertices) {
        const std::string path = "/jobs/" + id + "/vertices/" + vertex.id + "/subtasks/metrics";
        MR_TRY(const Json names, ask(send_, path));
        for (const Json& metric : names) {
            const std::string name = text_in(member(metric, "id"));
            if (!name.ends_with(".pendingBytes")) continue;
            MR_TRY(const Json values, ask(send_, path + "?agg=sum&get=" + query_escaped(name)));
            for (const Json& value : values) {
                if (const Json& sum = member(value, "sum"); sum.is_number())
                    total = total.value_or(0) + static_cast<std::uint64_t>(std::clamp(sum.get<double>(), 0.0, 1e15));
            }
        }
    }
    return total;
}

Result<std::optional<Busy>> FlinkRest::busy_subtasks(const std::string& id, const Vertex& vertex) {
    const std::string path = "/jobs/" + id + "/vertices/" + vertex.id + "/subtasks/metrics";
    MR_TRY(const Json values, ask(send_, path + "?agg=avg,max&get=busyTimeMsPerSecond"));
    std::optional<Busy> busy;
    for (const Json& value : values) {
        // A subtask that has not reported yet would be missing from a sum. A source of the
        // old kind reports the text "NaN".
        const auto share = [&](const char* name) {
            const Json& millis = member(value, name);
            return millis.is_number() ? std::clamp(millis.get<double>() / 1000, 0.0, 1.0) : 0;
        };
        busy = Busy{share("avg") * vertex.running, std::max(share("avg"), share("max"))};
    }
    return busy;
}

Result<int> FlinkRest::default_parallelism(const std::string& id) {
    MR_TRY(const Json config, ask(send_, "/jobs/" + id + "/config"));
    return parallelism_in(member(member(config, "execution-config"), "job-parallelism"));
}

Result<int> FlinkRest::free_slots() {
    MR_TRY(const Json overview, ask(send_, "/overview"));
    const Json& slots = member(overview, "slots-available");
    if (!slots.is_number_unsigned()) return strange_reply("/overview");
    return static_cast<int>(std::min<std::uint64_t>(slots.get<std::uint64_t>(), kParallelismMax));
}

}  // namespace millrace::cli::flink
