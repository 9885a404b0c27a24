// SPDX-License-Identifier: Apache-2.0
#include "client/group/group_manager.h"

#include <utility>

#include "client/bridge/home_object.h"
#include "client/group/group_admin.h"
#include "client/group/group_reader.h"
#include "client/keyed/state_worker.h"

namespace millrace::client {

namespace {

class GroupManagerFace final : public GroupManager {
    using Admin = group::GroupAdmin;
    using Reader = std::unique_ptr<GroupReader>;

public:
    explicit GroupManagerFace(ClientCore& client) : client_{client}, admin_{client} {}

    Result<bool> create(const GroupName& name, const GroupConfig& config) override {
        return call(&Admin::create, name, config);
    }
    Result<std::vector<std::string>> list(const std::string& scope) override { return call(&Admin::list, scope); }
    Result<GroupConfig> configuration(const GroupName& name) override { return call(&Admin::configuration, name); }
    Result<GroupDescription> describe(const GroupName& name) override { return call(&Admin::describe, name); }
    Result<void> remove(const GroupName& name) override { return call(&Admin::remove, name); }
    Result<void> reader_offline(const GroupName& name, const std::string& reader) override {
        return call(&Admin::reader_offline, name, reader);
    }
    Result<void> recover_readers(const GroupName& name) override { return call(&Admin::recover_readers, name, false); }
    Result<void> unmark(const GroupName& name) override { return call(&Admin::recover_readers, name, true); }
    Result<Checkpoint> checkpoint(const GroupName& name, const std::string& checkpoint,
                                  std::chrono::milliseconds timeout) override {
        return call(&Admin::checkpoint, name, checkpoint, timeout);
    }
    Result<Checkpoint> last_checkpoint(const GroupName& name) override { return call(&Admin::last_checkpoint, name); }
    Result<void> reset(const GroupName& name, const GroupConfig& config) override {
        return call(&Admin::reset, name, config);
    }
    Result<void> reset_to_checkpoint(const GroupName& name, const Checkpoint& checkpoint) override {
        return call(&Admin::reset_to_checkpoint, name, checkpoint);
    }
    Result<void> reset_to_time(const GroupName& name, std::chrono::system_clock::time_point time) override {
        return call(&Admin::reset_to_time, name, time);
    }
    Result<void> reset_workers(const GroupName& name, const GroupConfig& config, WorkerReset how) override {
        return call(&Admin::reset_workers, name, config, how);
    }
    Result<bool> erase_key(const GroupName& name, const std::string& key) override {
        return call(&Admin::erase_key, name, key);
    }
    Result<void> release(const GroupName& name, const Position& position) override {
        return call(&Admin::release, name, position);
    }

    Result<Reader> join(const GroupName& name, GroupReaderOptions options) override {
        return block_on<Reader>(client_.home, joining(name, std::move(options), false));
    }
    Result<Reader> join_with_bookmark(const GroupName& name, GroupReaderOptions options) override {
        return block_on<Reader>(client_.home, joining(name, std::move(options), true));
    }
    Result<std::unique_ptr<StateWorker>> join_with_state(const GroupName& name, StateOptions options) override {
        return keyed::make_state_worker(client_, name, std::move(options));
    }
    void join_async(const GroupName& name, GroupReaderOptions options, Completion<Reader> done) override {
        start_at_home<Reader>(client_, joining(name, std::move(options), false), std::move(done));
    }
    void join_with_bookmark_async(const GroupName& name, GroupReaderOptions options, Completion<Reader> done) override {
        start_at_home<Reader>(client_, joining(name, std::move(options), true), std::move(done));
    }

private:
    UniqueFunction<Task<Result<Reader>>()> joining(const GroupName& name, GroupReaderOptions options,
                                                   bool with_bookmark) {
        return [&client = client_, name, options = std::move(options), with_bookmark] {
            return join_group(client, name, options, with_bookmark);
        };
    }

    template <class T, class... Arguments>
    Result<T> call(Task<Result<T>> (Admin::*method)(Arguments...), const Arguments&... arguments) {
        return block_on<T>(client_.home, [&] { return (admin_.*method)(arguments...); });
    }

    ClientCore& client_;
    Admin admin_;
};

}  // namespace

std::unique_ptr<GroupManager> make_group_manager(ClientCore& client) {
    return std::make_unique<GroupManagerFace>(client);
}

}  // namespace millrace::client
