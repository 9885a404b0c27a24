// SPDX-License-Identifier: Apache-2.0
//
// Goal: once a change of a user has returned, every node obeys it, and nothing brings the older user back.
// Method: administrators change their own users at once, while nodes, ZooKeeper and calls fail, by seed.
#include <gmock/gmock.h>

#include <cstdlib>

#include "common/telemetry/log.h"
#include "controller/users/follower.h"
#include "controller/users/suspension.h"
#include "server/frontend/users.h"
#include "tests/endtoend/sim/draws.h"
#include "tests/endtoend/sim/nodes_fixture.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class UsersWorkload {
public:
    explicit UsersWorkload(std::uint64_t seed) : world_{seed} {
        if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    }

    // Returns the first violation.
    std::string run() {
        nodes_.start();
        if (!world_.run_until([this] { return nodes_.serving(); }, 5min)) violation_ = nodes_.describe();
        sim::FaultInjector injector{world_, draw_plan(random_, std::nullopt, 1), nodes_.targets()};
        injector.start();
        draw_faults(random_, nodes_.rpc_faults());
        nodes_.set_own_faults(true);
        for (const char* name : {"ann", "bob", "a%3Ab"}) world_.spawn([this, name] { return administer(name); });
        world_.run_for(40s);
        injector.heal();
        nodes_.rpc_faults().heal();
        nodes_.set_own_faults(false);
        is_ending_ = true;
        if (!world_.run_until([this] { return final_.size() == 3 && nodes_.serving(); }, 10min))
            violation_ = "no progress: " + nodes_.describe();
        world_.run_for(5s);
        for (const auto& [name, state] : final_) check(name, state, std::nullopt);
        nodes_.stop();
        return violation_;
    }

private:
    struct Known {
        std::string line{};  // empty: removed
        std::string password{};
    };
    using Reports = std::map<std::uint32_t, metadata::ChangeId>;

    Reports reports() {
        Reports all;
        for (std::uint32_t node = 1; node <= nodes_.size(); ++node) {
            const metadata::Node* const report = nodes_.ensemble().peek("/cluster/users/" + std::to_string(node));
            if (report != nullptr) all[node] = report->stat.created;
        }
        return all;
    }

    // A node that has lost its session since `before` may be cut off, and then cannot know of the change.
    void check(const std::string& name, const Known& known, const std::optional<Reports>& before) {
        Reports now = reports();
        for (std::uint32_t node = 1; node <= nodes_.size() && violation_.empty(); ++node) {
            const auth::Users* const users = nodes_.users(node);
            if (before && (!before->contains(node) || before->at(node) != now[node])) continue;
            if (before && (users == nullptr || !users->gap().empty())) continue;
            const auto user = users != nullptr ? users->find(name) : nullptr;
            const std::string line = user ? user->public_line() : "";
            if (line != known.line || (!known.password.empty() && !user->password->matches(known.password)))
                violation_ = "node " + std::to_string(node) + " has '" + line + "' after '" + known.line + "'";
        }
    }

    // Returns nothing if the call has failed, so that its effect is unknown.
    Task<std::optional<Known>> change(client::ControllerClient& controller, std::string name) {
        const auto listing = co_await server::list_users(controller, name);
        if (!listing) co_return std::nullopt;
        const auto now = listing->users.find(name);
        const std::string step = std::to_string(++steps_);
        const auth::User wanted{name, std::nullopt, {{auth::scope_resource("s" + step), Permission::kRead}}};
        auth::PasswordChange password;
        if (name != "a%3Ab" && random_.one_in(2)) password = {auth::PasswordChange::Kind::kSet, step};
        const bool removes = now && random_.one_in(2);
        const Result<void> done = co_await server::change_users(
            controller, removes ? server::remove_user(name) : server::put_user(now.get(), wanted, password));
        if (!done) co_return std::nullopt;
        co_return removes ? Known{} : Known{wanted.public_line(), password.password};
    }

    Task<void> administer(std::string name) {
        client::ControllerClient controller{host_.runtime(), rpc_, nodes_.controllers(), 10s};
        for (;;) {
            const Reports before = reports();
            const std::optional<Known> known = co_await change(controller, name);
            if (known) check(name, *known, before);
            co_await sleep_for(world_.clock(), random_ms(random_, 1, random_.one_in(4) ? 4000 : 300));
            if (known) check(name, *known, before);
            if (!known || !is_ending_) continue;
            co_await controller.close();
            final_[name] = *known;
            co_return;
        }
    }

    sim::World world_;
    SeededRandom random_{world_.fork_seed()};
    SimNodes nodes_{world_, {.machines = {{}, {}, {.store = false}, {.controller = false}}, .stores_users = true}};
    sim::Node& host_ = world_.add_node("client");
    sim::SimRpc rpc_{world_, host_, nodes_.shared_rpc_faults()};
    std::map<std::string, Known> final_;
    std::string violation_;
    int steps_ = 0;
    bool is_ending_ = false;
};

class SimUsers : public sim::SeededTest {};

TEST_P(SimUsers, EveryNodeObeysAChangeThatHasReturned) {
    EXPECT_EQ(UsersWorkload{seed()}.run(), "");
    for (const char* line : {"process is dead", "the storage is away", "i/o error"}) expect_error_lines(line);
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimUsers, sim::seeds(10), sim::seed_name);

TEST(SimUsersMutants, AReplyBeforeTheNodesObey) {
    const sim::ScopedMutant mutant{"users.reply_before_the_nodes_obey"};
    std::string violation;
    for (std::uint64_t seed = 1; seed <= 20 && violation.empty(); ++seed) violation = UsersWorkload{seed}.run();
    EXPECT_THAT(violation, ::testing::HasSubstr(" after "));
}

class StoredUsers : public NodesFixture {
protected:
    StoredUsers() { start_with({}, {.stores_users = true}); }

    Result<void> send(records::UsersChange change) {
        return world_.run([&] { return server::change_users(client_->controller, change); });
    }
    Result<void> store(const std::string& line) {
        records::UsersChange change;
        change.add_users()->set_action(records::UserChange::IMPORT);
        change.mutable_users(0)->set_line(line);
        return send(change);
    }
    Result<void> resume(bool discards) {
        records::UsersChange change;
        change.set_resume(true);
        change.set_discard(discards);
        return send(change);
    }
    // The nodes on which the user is in force, a moment later.
    std::string nodes_with(const char* name) {
        world_.run_for(20s);
        std::string found;
        for (const std::uint32_t node : {1, 2, 3}) found += nodes_->users(node)->find(name) ? std::to_string(node) : "";
        return found;
    }
    void set_file(std::uint32_t node, const std::string& text) {
        nodes_->directory(node).set_file(auth::Users::parse(text).value());
    }
    void set_keys(std::uint32_t node, std::string_view letters) {
        std::string text;
        for (const char letter : letters) text += std::string(64, letter) + "\n";
        nodes_->directory(node).set_keys(auth::SealKeys::parse(text).value());
    }
    std::string trouble(std::uint32_t node) { return nodes_->follower(node).trouble(); }
};

TEST_F(StoredUsers, WaitForTheFeatureLevelAndKeepAnAdministrator) {
    set_level(6);
    world_.run_for(1s);
    EXPECT_THAT(store("root::prn::*,READ_UPDATE").error().detail(), ::testing::HasSubstr("finish-upgrade"));
    set_level(7);
    world_.run_for(1s);
    ASSERT_TRUE(store("root::prn::*,READ_UPDATE").ok());
    EXPECT_THAT(send(server::remove_user("root")).error().detail(), ::testing::HasSubstr("no administrator"));
    ASSERT_TRUE(store("other::prn::*,READ_UPDATE").ok());
    EXPECT_TRUE(send(server::remove_user("root")).ok());
}

TEST_F(StoredUsers, ReplaceFilesThatDiffer) {
    for (const std::uint32_t node : {1, 2, 3})
        set_file(node, "ann::prn::/,READ\n" + std::string{node == 2 ? "bob::" : ""});
    EXPECT_EQ(nodes_with("bob"), "2");
    EXPECT_THAT(trouble(1), ::testing::HasSubstr("differs from that of node 2"));
    EXPECT_THAT(trouble(2), ::testing::HasSubstr("user import"));
    // An outdated line in a file does not delete the imported one.
    ASSERT_TRUE(store("ann::").ok());
    EXPECT_THAT(send(server::remove_user("ann")).error().detail(), ::testing::HasSubstr("users file"));
    EXPECT_EQ(nodes_with("ann"), "123");
    for (const std::uint32_t node : {1, 2, 3}) set_file(node, "");
    EXPECT_EQ(nodes_with("ann"), "123");
    EXPECT_EQ(nodes_with("bob") + trouble(1) + trouble(2), "");

    // An edit does, so the older line never comes back.
    set_file(3, "ann::login=token");
    world_.run_for(1s);
    set_file(3, "");
    EXPECT_EQ(nodes_with("ann"), "");
}

TEST_F(StoredUsers, SurviveANewKeyAndGoOnlyOnRequestWithoutOne) {
    ASSERT_TRUE(store("ann::").ok());
    set_keys(1, "nk");  // the leader, too early
    EXPECT_EQ(nodes_with("ann"), "123");
    EXPECT_NE(nodes_->follower(1).warning(), "");
    for (const char* keys : {"kn", "nk", "n"}) {
        for (const std::uint32_t node : {2, 1, 3}) {
            set_keys(node, keys);
            EXPECT_EQ(nodes_with("ann"), "123") << keys << node;
        }
        EXPECT_EQ(nodes_->follower(3).warning(), "");
    }
    for (const std::uint32_t node : {1, 2, 3}) set_keys(node, "x");
    EXPECT_EQ(nodes_with("ann"), "");
    EXPECT_NE(nodes_->users(2)->gap(), "");
    EXPECT_THAT(trouble(2), ::testing::HasSubstr("users.key"));
    EXPECT_FALSE(store("bob::").ok());
    EXPECT_FALSE(resume(false).ok());
    set_keys(2, "xn");
    EXPECT_EQ(nodes_with("ann"), "2");
    EXPECT_THAT(resume(true).error().detail(), ::testing::HasSubstr("node 2 can read"));
    set_keys(2, "x");
    EXPECT_EQ(nodes_with("ann"), "");
    EXPECT_TRUE(resume(true).ok());
    EXPECT_TRUE(store("bob::").ok());
    EXPECT_EQ(nodes_with("bob") + nodes_with("ann") + trouble(2), "123");
}

TEST_F(StoredUsers, StaySuspendedThroughChangesUntilTheyAreResumed) {
    ASSERT_TRUE(store("ann::").ok() && store("bob::").ok());
    metadata::SettledStore tree{nodes_->zookeeper(), world_.clock()};
    ASSERT_TRUE(world_.run([&] { return controller::users::suspend(tree); }).ok());
    EXPECT_TRUE(send(server::remove_user("bob")).ok());
    EXPECT_EQ(nodes_with("ann"), "");
    EXPECT_THAT(trouble(1), ::testing::HasSubstr("user resume"));
    EXPECT_TRUE(resume(false).ok());
    EXPECT_EQ(nodes_with("ann") + nodes_with("bob") + trouble(1), "123");
}

}  // namespace
}  // namespace millrace::testing
