// SPDX-License-Identifier: Apache-2.0
#include "client/testing/fake_controllers.h"

#include <optional>
#include <utility>

#include "proto/controller/controller.pb.h"

namespace millrace::client::testing {

class FakeControllers::Line final : public rpc::Channel {
public:
    Line(FakeControllers& all, std::string host) : all_{all}, host_{std::move(host)} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline, rpc::Metadata) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        ++all_.calls[host_];
        if (all_.states[host_] == State::kDead) co_return Error{ErrorCode::kUnavailable, host_ + " refuses"};
        if (method.ends_with("/truncateStream")) ++all_.truncations;
        if (method.ends_with("/getURI") && all_.cluster_.lacks_store(body)) ++all_.locations_held;
        Clock& clock = all_.clock_;
        const MonotonicTime begin = clock.now();
        // Even a prompt reply takes a moment. The test changes states without a notification, so a waiting call polls.
        for (std::chrono::milliseconds step{1};; step = std::chrono::milliseconds{20}) {
            co_await closing_.wait_until(clock, clock.now() + step);
            if (gate_.closed()) co_return Error{ErrorCode::kCancelled, "closed", Fate::kUnknown};
            if (deadline.passed(clock)) co_return Error{ErrorCode::kTimedOut, host_ + " is late", Fate::kUnknown};
            if (auto reply = reply_after(clock.now() - begin, method, body)) co_return std::move(*reply);
        }
    }

    Task<void> close() override {
        gate_.shut();
        closing_.notify_all();
        return gate_.close();
    }

private:
    std::optional<Result<std::string>> reply_after(std::chrono::nanoseconds waited, const std::string& method,
                                                   const std::string& body) {
        const State state = all_.states[host_];
        const Error unavailable{ErrorCode::kUnavailable, host_ + " is unavailable", Fate::kUnknown};
        if (state == State::kSilent) return std::nullopt;
        if (state == State::kDead) return unavailable;
        if (method.ends_with("/getControllerServerList")) {
            if (waited < all_.discovery_takes) return std::nullopt;
            io::pravega::controller::stream::api::grpc::v1::ServerResponse reply;
            for (const std::string& host : all_.listed) {
                auto* const node = reply.add_nodeuri();
                node->set_endpoint(host);
                node->set_port(9090);
            }
            return reply.SerializeAsString();
        }
        if (method.ends_with("/getURI")) {
            if (state == State::kCutOff && all_.remembered_.contains(body)) return all_.remembered_[body];
            if (!all_.cluster_.lacks_store(body))
                return all_.remembered_[body] = all_.cluster_.answer(method, body).value();
            if (waited < std::chrono::seconds{20}) return std::nullopt;
            return unavailable;
        }
        if (state == State::kCutOff) {
            if (waited < std::chrono::seconds{10}) return std::nullopt;
            return unavailable;
        }
        if (method.ends_with("/truncateStream") && waited < all_.truncation_takes) return std::nullopt;
        return all_.cluster_.answer(method, body);
    }

    FakeControllers& all_;
    const std::string host_;
    Signal closing_;
    Gate gate_;
};

Task<Result<std::unique_ptr<rpc::Server>>> FakeControllers::serve(Endpoint, std::map<std::string, rpc::Handler>,
                                                                  rpc::Handler) {
    co_return Error{ErrorCode::kUnsupported, "fake controllers only answer calls"};
}

std::unique_ptr<rpc::Channel> FakeControllers::channel(Endpoint target) {
    return std::make_unique<Line>(*this, std::move(target.host));
}

}  // namespace millrace::client::testing
