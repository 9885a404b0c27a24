// SPDX-License-Identifier: Apache-2.0
#include "controller/workflow/tidying.h"

#include "common/telemetry/log.h"
#include "common/telemetry/rate_limit.h"

namespace millrace::controller::workflow {

namespace {

constexpr std::chrono::seconds kTidyingPause{2};

}  // namespace

void Tidying::start() {
    gate_.spawn(runtime_.executor, [this]() -> Task<void> {
        RateLimit reports{std::chrono::minutes{10}};
        while (!gate_.closed()) {
            if (share_.leads()) {
                const Result<void> done = co_await attempt();
                if (done || gate_.closed()) co_return;
                if (reports.line(runtime_.clock.now()))
                    MR_LOG_INFO("old metadata is not all removed yet", {"reason", done.error().to_string()});
            }
            co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + kTidyingPause);
        }
    });
}

Task<Result<void>> Tidying::attempt() {
    MR_CO_TRY(const bool is_tidy, co_await store_.is_tidy());
    if (is_tidy) co_return ok();
    if (!left_) {
        MR_CO_TRY(left_, co_await all_streams());
    }
    Result<void> result = ok();
    for (std::size_t count = left_->size(); count > 0; --count) {
        if (gate_.closed()) co_return Error{ErrorCode::kClosed, "closing"};
        const StreamName name = left_->front();
        left_->pop_front();
        Result<void> done = co_await tidy(name);
        if (done || done.error().is(ErrorCode::kNotFound)) continue;
        if (done.error().is(ErrorCode::kCorrupt) || done.error().is(ErrorCode::kUnsupported)) {
            MR_LOG_WARN("old epochs stay", {"stream", name.to_string()}, {"reason", done.error().to_string()});
            continue;
        }
        left_->push_back(name);
        result = std::move(done);
    }
    MR_CO_TRY_VOID(result);
    MR_CO_TRY_VOID(co_await store_.finish_tidying([this] { return gate_.closed(); }));
    MR_LOG_INFO("the metadata that earlier versions left is removed");
    co_return ok();
}

Task<Result<std::deque<StreamName>>> Tidying::all_streams() {
    std::deque<StreamName> streams;
    MR_CO_TRY(store::Page scopes, co_await store_.list_scopes(""));
    while (!scopes.names.empty()) {
        for (const std::string& scope : scopes.names) {
            for (std::string token;;) {
                if (gate_.closed()) co_return Error{ErrorCode::kClosed, "closing"};
                const Result<store::Page> page = co_await store_.list_streams(scope, token);
                if (!page && !page.error().is(ErrorCode::kNotFound)) co_return page.error();
                if (!page || page->names.empty()) break;
                for (const std::string& stream : page->names) streams.push_back({scope, stream});
                token = page->token;
            }
        }
        MR_CO_TRY(scopes, co_await store_.list_scopes(scopes.token));
    }
    co_return streams;
}

Task<Result<void>> Tidying::tidy(StreamName name) {
    MR_CO_TRY(store::StoredStream stream, co_await store_.load(name));
    if (stream.record.has_remove() || stream.record.head().segments().empty()) co_return ok();
    if (stream.record.has_truncate() || stream.record.has_scale())
        co_return Error{ErrorCode::kUnavailable, "stream '" + name.to_string() + "' is changing"};
    MR_CO_TRY_VOID(co_await shedding_.shed(name, std::move(stream)));
    co_return ok();
}

Task<void> Tidying::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
}

}  // namespace millrace::controller::workflow
