// SPDX-License-Identifier: Apache-2.0
#include "server/security/agreement.h"

#include <set>
#include <utility>
#include <vector>

#include "common/auth/auth_service.h"
#include "common/cluster/state.h"
#include "common/telemetry/log.h"
#include "server/node/retry.h"
#include "server/security/security.h"
#include "server/security/server_certificate.h"

namespace millrace::server {
namespace {

constexpr std::string_view kRecordsPath = "/cluster/security";
// A record is this line, a line with the token, and the certificate. Either of the two may be empty.
constexpr std::string_view kRecordVersion = "1\n";
// The default for a node that has published no record.
constexpr std::string_view kUnprotectedRecord = "1\n\n";
constexpr std::chrono::seconds kAgreementTick{1};
constexpr std::chrono::seconds kCompareEvery{10};
// A node with a new session registers before it publishes again, so a brief difference means nothing.
constexpr std::chrono::seconds kSettleTime{4};
// Nothing signals that another key signs now.
constexpr std::chrono::seconds kRepublishEvery{30};

std::string record_path(const std::string& node) { return std::string{kRecordsPath} + "/" + node; }

}  // namespace

std::string Agreement::difference(const std::string& record) const {
    const std::size_t token_end = record.find('\n', kRecordVersion.size());
    if (!record.starts_with(kRecordVersion) || token_end == std::string::npos) return "";
    const std::string token = record.substr(kRecordVersion.size(), token_end - kRecordVersion.size());
    const std::string certificate = record.substr(token_end + 1);
    const auto differs = [](const std::string& setting, bool theirs) {
        return "runs with " + setting + " = " + (theirs ? "on" : "off") + ", and this node with " +
               (theirs ? "off" : "on") + ". To change that setting, stop all nodes first";
    };
    if (token.empty() != (security_.auth() == nullptr)) return differs("security", !token.empty());
    if (certificate.empty() != (security_.certificate() == nullptr)) return differs("tls", !certificate.empty());
    const std::string advice = ". Give all nodes the same secrets; 'millrace secrets issue --help' says how";
    if (!certificate.empty()) {
        const Result<void> accepted = security_.certificate()->accepts_node(certificate);
        if (!accepted) return "has a certificate that this node refuses: " + accepted.error().detail() + advice;
    }
    if (!token.empty() && !security_.auth()->tokens().verify(token)) {
        return "signs tokens with a key that this node does not have" + advice;
    }
    return "";
}

Task<Result<std::string>> Agreement::compare(metadata::MetadataStore& session) {
    const bool is_protected = security_.auth() != nullptr || security_.certificate() != nullptr;
    std::set<std::string> nodes;
    for (const std::string_view parent : {kRecordsPath, cluster::kNodesPath}) {
        if (parent == cluster::kNodesPath && !is_protected) break;
        const Result<std::vector<std::string>> names = co_await session.children(std::string{parent});
        if (!names && !names.error().is(ErrorCode::kNotFound)) co_return names.error();
        if (names) nodes.insert(names->begin(), names->end());
    }
    nodes.erase(std::to_string(node_));
    for (const std::string& node : nodes) {
        const Result<metadata::Node> record = co_await session.get(record_path(node));
        if (!record && !record.error().is(ErrorCode::kNotFound)) co_return record.error();
        const std::string found = difference(record ? record->value : std::string{kUnprotectedRecord});
        if (!found.empty()) co_return "node " + node + " " + found;
    }
    co_return std::string{};
}

Task<Result<void>> Agreement::check(std::uint32_t node, std::chrono::nanoseconds session_time) {
    node_ = node;
    const Deadline max_wait = Deadline::after(runtime_.clock, session_time + kSettleTime);
    for (;;) {
        MR_CO_TRY(const std::string found,
                  co_await retry_until_answered<std::string>(
                      runtime_, sessions_, [this](metadata::MetadataStore& session) { return compare(session); }));
        const bool is_new = std::exchange(trouble_, found) != found;
        if (found.empty()) co_return ok();
        if (max_wait.passed(runtime_.clock)) co_return Error{ErrorCode::kFailedPrecondition, found};
        if (is_new) MR_LOG_WARN("waiting in case a node with other security has stopped", {"reason", found});
        co_await sleep_for(runtime_.clock, kAgreementTick);
    }
}

Task<void> Agreement::start(std::uint32_t node) {
    node_ = node;
    if (security_.auth() == nullptr && security_.certificate() == nullptr) co_return;
    co_await publish();
    gate_.spawn(runtime_.executor, [this] { return keep(); });
}

// After a failure, the next tick tries again.
Task<void> Agreement::publish() {
    const std::shared_ptr<metadata::MetadataStore> session = sessions_.current();
    const std::string certificate = security_.certificate() != nullptr ? security_.certificate()->pem() : "";
    const bool is_current =
        session == published_in_ && published_.ends_with(certificate) && difference(published_).empty();
    if (is_current && runtime_.clock.now() < republish_at_) co_return;

    std::string record{kRecordVersion};
    if (security_.auth() != nullptr) {
        // The token covers no stream and has expired, so it is no secret.
        const Result<std::string> token = security_.auth()->tokens().issue("node", {}, runtime_.clock.wall_now());
        if (!token) co_return;
        record += *token;
    }
    record += "\n" + certificate;
    republish_at_ = runtime_.clock.now() + kRepublishEvery;
    const std::string path = record_path(std::to_string(node_));
    // Create the record anew, because the previous process of this node may still own it.
    std::vector<metadata::Operation> operations;
    const Result<std::optional<metadata::Stat>> old = co_await session->stat(path);
    if (old && *old) {
        operations.emplace_back(metadata::Remove{path});
    } else {
        (void)co_await session->create(std::string{kRecordsPath}, "");
    }
    operations.emplace_back(metadata::Create{path, record, metadata::Lifetime::kEphemeral});
    const Result<metadata::ChangeId> written = co_await session->multi(std::move(operations));
    published_in_ = written ? session : nullptr;
    published_ = std::move(record);
}

Task<void> Agreement::keep() {
    MonotonicTime compare_at = runtime_.clock.now();
    std::string suspected;
    while (!gate_.closed()) {
        co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + kAgreementTick);
        if (gate_.closed()) co_return;
        co_await publish();
        if (runtime_.clock.now() < compare_at) continue;
        const std::shared_ptr<metadata::MetadataStore> session = sessions_.current();
        const Result<std::string> found = co_await compare(*session);
        if (!found) continue;
        compare_at = runtime_.clock.now() + (found->empty() ? kCompareEvery : kSettleTime);
        const bool is_settled = std::exchange(suspected, *found) == *found || found->empty();
        if (is_settled && std::exchange(trouble_, *found) != *found && !found->empty()) {
            MR_LOG_ERROR("the security of another node does not fit this node's", {"reason", *found});
        }
    }
}

Task<void> Agreement::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
}

}  // namespace millrace::server
