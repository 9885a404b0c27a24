// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/sim_documents.h"

#include "common/runtime/rare.h"

namespace millrace::testing {
namespace {

using namespace storage;

class StorageWithDocuments final : public LongTermStorage {
public:
    StorageWithDocuments(std::shared_ptr<SimDocuments> documents, Clock& clock, std::unique_ptr<ObjectStorage> objects,
                         const bool& is_dead, std::uint64_t& changes)
        : documents_{std::move(documents)},
          clock_{clock},
          objects_{std::move(objects)},
          is_dead_{is_dead},
          changes_{changes} {}

    const StorageId& id() const override { return id_; }
    const std::string& place() const override { return place_; }
    Task<Result<void>> check_mark() override {
        ++documents_->reads;
        if (id_ == documents_->id) co_return ok();
        co_return Error{ErrorCode::kUnavailable, "another storage is in its place"};
    }
    Task<Result<void>> change_id(StorageId id) override {
        MR_CO_TRY_VOID(co_await call());
        ++changes_;
        id_ = documents_->id = id;
        co_return co_await call();
    }
    Task<Result<bool>> used() override { co_return true; }
    Task<Result<bool>> claim_for_cluster(std::string) override { co_return false; }

    Task<Result<void>> create_document(std::string name, Bytes contents) override {
        if (documents_->is_full) co_return Error{ErrorCode::kNoSpace, "the storage is full"};
        changes_ += !name.starts_with("history/");
        ++documents_->created;
        const auto effect = [documents = documents_, name, contents] { documents->contents.emplace(name, contents); };
        co_return co_await change(effect);
    }
    Task<Result<void>> remove_document(std::string name) override {
        changes_ += !name.starts_with("history/");
        if (documents_->refuses_removals) co_return Error{ErrorCode::kPermissionDenied, "no removals"};
        co_return co_await change([documents = documents_, name] { documents->contents.erase(name); });
    }
    Task<Result<Bytes>> read_document(std::string name) override {
        ++documents_->reads;
        MR_CO_TRY_VOID(co_await call());
        const auto found = documents_->contents.find(name);
        if (found == documents_->contents.end()) co_return Error{ErrorCode::kNotFound, name};
        co_return found->second;
    }
    Task<Result<std::vector<std::string>>> list_documents(std::string folder) override {
        ++documents_->listings;
        MR_CO_TRY_VOID(co_await check_mark());
        MR_CO_TRY_VOID(co_await call());
        std::vector<std::string> names;
        for (const auto& [name, contents] : documents_->contents) {
            if (name.starts_with(folder + "/")) names.push_back(name.substr(folder.size() + 1));
        }
        co_await delay();
        co_return names;
    }

    Task<Result<std::unique_ptr<ObjectWriter>>> create(ObjectName name, Claim claim) override {
        MR_CO_TRY_VOID(co_await check_mark());
        ++changes_;
        co_return co_await objects_->create(name, claim);
    }
    Task<Result<void>> remove(ObjectName name) override {
        MR_CO_TRY_VOID(co_await check_mark());
        ++changes_;
        co_return co_await objects_->remove(name);
    }
    Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) override {
        return objects_->read(name, offset, length);
    }
    Task<Result<std::uint64_t>> size(ObjectName name) override { return objects_->size(name); }
    Task<Result<std::vector<ObjectName>>> list(ContainerId container) override { return objects_->list(container); }

private:
    Task<void> delay() { return sleep_for(clock_, std::chrono::microseconds{documents_->random.between(0, 3000)}); }

    Task<Result<void>> call() {
        co_await delay();
        if (is_dead_) co_return Error{ErrorCode::kClosed, "the process is dead"};
        if (documents_->fails_one_in == 0 || !documents_->random.one_in(documents_->fails_one_in)) co_return ok();
        co_return Error{ErrorCode::kUnavailable, "the storage is away", Fate::kUnknown};
    }

    Task<Result<void>> change(std::function<void()> effect) {
        MR_CO_TRY_VOID(co_await check_mark());
        const Result<void> called = co_await call();
        if (called) {
            effect();
            co_await delay();
        } else if (!is_dead_ && documents_->random.one_in(2)) {
            MR_PROBE("storage.document_changes_late");
            documents_->world.after(std::chrono::milliseconds{documents_->random.between(0, 20'000)}, effect);
        }
        co_return called;
    }

    const std::shared_ptr<SimDocuments> documents_;
    Clock& clock_;
    const std::unique_ptr<ObjectStorage> objects_;
    const bool& is_dead_;
    std::uint64_t& changes_;
    StorageId id_ = documents_->id;
    const std::string place_ = "/storage";
};

}  // namespace

std::unique_ptr<LongTermStorage> with_documents(std::shared_ptr<SimDocuments> documents, Clock& clock,
                                                std::unique_ptr<ObjectStorage> objects, const bool& is_dead,
                                                std::uint64_t& changes) {
    return std::make_unique<StorageWithDocuments>(std::move(documents), clock, std::move(objects), is_dead, changes);
}

}  // namespace millrace::testing
