// SPDX-License-Identifier: Apache-2.0
//
// A test fixture that opens a storage on the servers started by tests/storage/with_servers.py, and controls their
// proxies. Each case has a prefix of its own, and sees only the AWS variables that it sets.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <sstream>
#include <thread>

#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/testing/block_on.h"
#include "segmentstore/storage/open/open_storage.h"
#include "segmentstore/storage/s3/s3_storage.h"

namespace millrace::storage::s3 {

using ::testing::HasSubstr;
using ::testing::Not;

inline constexpr std::size_t kTestPartBytes = 5 * 1024 * 1024;
inline constexpr const char* kTestSecret = "a-secret-for-tests";

inline ObjectName name_of(std::uint64_t sequence, std::uint32_t container = 3) {
    return {ContainerId{container}, OwnerEpoch{1}, sequence};
}

inline Bytes random_bytes(std::size_t size) {
    ByteBuffer bytes;
    bytes.resize(size);
    SeededRandom{size}.fill(bytes.mutable_view());
    return Bytes{std::move(bytes)};
}

template <class T>
std::string outcome(const Result<T>& result) {
    return result ? "ok" : result.error().to_string();
}

#define EXPECT_OK(...) EXPECT_EQ(outcome(__VA_ARGS__), "ok")
#define ASSERT_OK(...) ASSERT_EQ(outcome(__VA_ARGS__), "ok")
#define EXPECT_CODE(code, ...) \
    EXPECT_THAT(outcome(__VA_ARGS__), ::testing::StartsWith(std::string{to_string(ErrorCode::code)}))

class ServersFixture : public ::testing::Test {
protected:
    ServersFixture() {
        asio_.start_thread("test");
        static int cases = 0;
        // These characters need escapes in a path, a query and XML.
        prefix_ = "case " + std::to_string(++cases) + "/ä+&=";
        options_.environment = [this](const std::string& name) {
            const auto found = variables_.find(name);
            return found == variables_.end() ? "" : found->second;
        };
        options_.first_pause = std::chrono::milliseconds{2};
        options_.max_wait = options_.silence_max = options_.read_silence = std::chrono::minutes{2};
        options_.part_bytes = kTestPartBytes;
        options_.page_keys = 3;
        options_.claim_poll = std::chrono::milliseconds{40};
    }
    ~ServersFixture() override {
        if (!endpoint_.empty()) clear_faults();
        storage_.reset();
        asio_.stop();
        asio_.join();
    }

    // `kind` is "SWIFT", "MOTO" or "DIRECTORY".
    void use(const std::string& kind) {
        directory_ = process_variable("TEST_DIRECTORY") + "/" + prefix_;
        if (process_variable("TEST_DIRECTORY").empty()) exit_without_servers();
        if (kind == "DIRECTORY") return;
        endpoint_ = process_variable("TEST_S3_" + kind);
        if (endpoint_.empty()) exit_without_servers();
        variables_ = {{"AWS_ENDPOINT_URL", endpoint_},
                      {"AWS_EC2_METADATA_DISABLED", "true"},
                      {"AWS_ACCESS_KEY_ID", "millrace:test"},
                      {"AWS_SECRET_ACCESS_KEY", kTestSecret}};
    }

    template <class T>
    T run(Task<T> task) {
        return block_on(asio_.executor(), [&task] { return std::move(task); });
    }

    Result<std::unique_ptr<LongTermStorage>> open(IfMissing if_missing = IfMissing::kFormat) {
        if (endpoint_.empty()) return run(open_storage(asio_.bundle(), "file:" + directory_, if_missing));
        MR_TRY(auto storage, run(S3Storage::open(asio_.bundle(), {bucket_, prefix_ + "/"},
                                                 if_missing == IfMissing::kFormat, options_)));
        return std::unique_ptr<LongTermStorage>{std::move(storage)};
    }
    Result<void> reopen() {
        MR_TRY(storage_, open());
        return ok();
    }

    // Stores an object, appending pieces that straddle the boundaries of upload parts.
    Task<Result<void>> store(ObjectName name, Bytes contents, bool finish = true) {
        MR_CO_TRY(const auto writer, co_await storage_->create(name));
        for (std::size_t at = 0; at < contents.size(); at += 1'000'003) {
            std::vector<Bytes> pieces{contents.slice(at, std::min<std::size_t>(1'000'003, contents.size() - at))};
            MR_CO_TRY_VOID(co_await writer->append(std::move(pieces)));
            MR_CO_TRY_VOID(co_await writer->hand_over());
        }
        if (finish) co_return co_await writer->finish();
        co_return ok();
    }
    bool holds(ObjectName name, const Bytes& contents) {
        const Result<Bytes> read = run(storage_->read(name, 0, contents.size() + 1));
        EXPECT_OK(read);
        return read && *read == contents;
    }

    // See Proxy.add_fault().
    void fault(const std::string& action, const std::string& match, Fields details = {}) {
        details.insert({{"action", action}, {"match", match}});
        control("/_fault?" + encode_query(details));
    }
    void reply(const std::string& match, int status, const std::string& body, Fields details = {}) {
        details.insert({{"status", std::to_string(status)}, {"body", body}});
        fault("reply", match, std::move(details));
    }
    void clear_faults() { control("/_clear"); }
    // Counts the requests since clear_faults() that contain both texts.
    int seen(std::string_view one, std::string_view other = "") {
        std::istringstream lines{control("/_seen")};
        int count = 0;
        for (std::string line; std::getline(lines, line);)
            count += line.find(one) != line.npos && line.find(other) != line.npos;
        return count;
    }
    template <class F>
    bool eventually(F condition) {
        const MonotonicTime until = asio_.bundle().clock.now() + std::chrono::minutes{2};
        while (!condition()) {
            if (asio_.bundle().clock.now() > until) return false;
            std::this_thread::sleep_for(std::chrono::milliseconds{20});
        }
        return true;
    }
    // Returns a second client for the same prefix, independent of the storage.
    std::unique_ptr<Bucket> other_client() {
        return std::make_unique<Bucket>(
            Client::make(asio_.bundle().clock, {bucket_, prefix_ + "/"}, options_, 1).value());
    }

    AsioRuntime asio_;
    std::string endpoint_;
    std::string directory_;
    std::string bucket_ = "millrace";
    std::string prefix_;
    Fields variables_;  // change them only while no call is in progress
    Options options_;
    std::unique_ptr<LongTermStorage> storage_;

private:
    // Without an endpoint, a client would use AWS's.
    [[noreturn]] static void exit_without_servers() {
        std::fprintf(stderr, "Run this program through tests/storage/with_servers.py.\n");
        std::_Exit(2);
    }
    std::string control(const std::string& path) {
        const Result<web::HttpReply> answer = web::Http{
            asio_.bundle().clock, "", {}}.send({.url = endpoint_ + path, .silence_max = std::chrono::minutes{2}});
        EXPECT_OK(answer);
        return answer ? std::string{as_text(answer->body.view())} : "";
    }
};

}  // namespace millrace::storage::s3
