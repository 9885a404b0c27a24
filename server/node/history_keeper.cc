// SPDX-License-Identifier: Apache-2.0
#include "server/node/history_keeper.h"

namespace millrace::server {
namespace {

constexpr const char* kHistoryPath = "/cluster/storage";

class HistoryInZooKeeper final : public storage::HistoryKeeper {
public:
    explicit HistoryInZooKeeper(std::function<std::shared_ptr<metadata::MetadataStore>()> session)
        : session_{std::move(session)} {}

    bool is_shared() const override { return true; }
    bool may_have_changed() const override { return !watch_->is_set || read_failed_; }
    void on_change(std::function<void()> wake) override { watch_->wake = std::move(wake); }

    Task<Result<storage::StoredHistory>> read() override {
        Result<storage::StoredHistory> found = co_await watch_and_read();
        read_failed_ = !found;
        co_return found;
    }

    // A write of unknown fate needs no settling, because the next one expects a version.
    Task<Result<std::int64_t>> write(storage::StoredHistory stored) override {
        const std::shared_ptr<metadata::MetadataStore> session = session_();
        const std::string value{as_text(storage::encode_history_record(stored.record).view())};
        Result<metadata::ChangeId> written;
        if (stored.version)
            written = co_await session->set(kHistoryPath, value, metadata::Version{*stored.version});
        else
            written = co_await session->create(kHistoryPath, value);
        if (written) co_return stored.version ? *stored.version + 1 : 0;
        if (!written.error().is(ErrorCode::kAlreadyExists)) co_return written.error();
        co_return Error{ErrorCode::kVersionMismatch, written.error().detail()};
    }

private:
    struct Watch {
        bool is_set = false;
        std::function<void()> wake = [] {};
    };

    Task<Result<storage::StoredHistory>> watch_and_read() {
        const std::shared_ptr<metadata::MetadataStore> session = session_();
        if (!std::exchange(watch_->is_set, true)) {
            metadata::ReadOptions options;
            options.watcher = [weak = std::weak_ptr{watch_}](const metadata::WatchEvent&) {
                if (const std::shared_ptr<Watch> watch = weak.lock()) {
                    watch->is_set = false;
                    watch->wake();
                }
            };
            if (const auto watched = co_await session->stat(kHistoryPath, std::move(options)); !watched) {
                watch_->is_set = false;
                co_return watched.error();
            }
        }
        metadata::ReadOptions latest;
        latest.freshness = metadata::Freshness::kLatest;
        const Result<metadata::Node> node = co_await session->get(kHistoryPath, std::move(latest));
        if (!node && node.error().is(ErrorCode::kNotFound)) co_return storage::StoredHistory{};
        if (!node) co_return node.error();
        Result<storage::HistoryRecord> record = storage::decode_history_record(as_bytes(node->value));
        if (!record) co_return std::move(record).error().while_doing(std::string{kHistoryPath} + " in ZooKeeper");
        co_return storage::StoredHistory{std::move(*record), node->stat.version.number()};
    }

    const std::function<std::shared_ptr<metadata::MetadataStore>()> session_;
    const std::shared_ptr<Watch> watch_ = std::make_shared<Watch>();
    bool read_failed_ = false;
};

}  // namespace

std::unique_ptr<storage::HistoryKeeper> keep_history_in_zookeeper(
    std::function<std::shared_ptr<metadata::MetadataStore>()> session) {
    return std::make_unique<HistoryInZooKeeper>(std::move(session));
}

}  // namespace millrace::server
