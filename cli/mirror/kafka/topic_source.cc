// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/topic_source.h"

#include <algorithm>
#include <atomic>

#include "cli/mirror/copy_calls.h"
#include "cli/mirror/kafka/group_copies.h"
#include "cli/mirror/kafka/target_topics.h"
#include "cli/mirror/kafka/topic_account.h"
#include "common/base/text.h"
#include "common/kafka/mirror_names.h"
#include "common/runtime/at_once.h"

namespace millrace::mirror {
namespace {

using SourceTopics = std::map<std::string, SourceTopic>;
using SegmentsByTopic = std::map<std::string, std::vector<SegmentId>>;

constexpr std::chrono::seconds kSettingsEvery{10};
// A broker's view may lag, so a topic counts as gone or as smaller only after this time.
constexpr std::chrono::seconds kDoubtLimit{5};
constexpr std::chrono::seconds kContactLimit{15};
constexpr std::size_t kGroupsAtOnce = 32;
constexpr std::int64_t kRetryAgesMs = 300'000;

struct ReadGroup {
    SourceGroup group;
    Result<std::vector<GroupOffset>> offsets;
};

class TopicSource final : public Source {
public:
    TopicSource(Context context, TopicSourceOptions options, const Librdkafka& library,
                std::unique_ptr<SourceReader> reader, std::unique_ptr<SourceWitness> witness)
        : context_{std::move(context)},
          options_{std::move(options)},
          library_{library},
          copies_{context_, std::move(reader), std::move(witness), options_.saw_schemas},
          groups_{context_, options_.scope} {}

    Task<Result<void>> refresh() override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        MR_CO_TRY_VOID(co_await survey());
        if (context_.is_dry_run) co_return ok();
        const Result<void> copied = co_await follow_groups();
        if (!copied && std::exchange(groups_trouble_, copied.error().detail()) != copied.error().detail() &&
            !gate_.closed())
            context_.say(groups_trouble_);
        co_return ok();
    }

    Task<Result<bool>> is_caught_up() override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        const MonotonicTime began = clock().now();
        MR_CO_TRY_VOID(co_await survey());
        const auto is_complete = [&](const PartitionCopy& one) {
            return one.is_caught_up(context_) && one.newest->at >= began;
        };
        co_return std::ranges::all_of(running(), [&](const TopicCopy* topic) {
            return topic->id != 0 && topic->trouble.empty() && !topic->wants_ages &&
                   std::ranges::all_of(topic->partitions, is_complete);
        });
    }

    Task<Result<void>> account(Account& account) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        if (!context_.is_dry_run) {
            settings_due_ = {};
            accounted_ends_ = ends();
            MR_CO_TRY_VOID(co_await check_unchanged());
        }
        std::vector<PartitionCopy*> partitions;
        for (TopicCopy* const topic : running()) {
            for (PartitionCopy& partition : topic->partitions) partitions.push_back(&partition);
        }
        MR_CO_TRY_VOID(co_await copies_.confirm(std::move(partitions)));
        const auto account_for = [&](const TopicCopy* topic) {
            return account_for_topic(context_, *topic, offsets_at_, copies_.wall_ms(), account);
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(running(), account_for, 16));
        for (const auto& [name, topic] : topics_) {
            if (topic.state == Progress::State::kFinished)
                account.remarks.insert(name + " was finished earlier, so it gets no later settings or partitions");
        }
        MR_CO_TRY_VOID(co_await account_for_readers(account));
        account.remarks.insert(
            "a mirror copies no ACLs, quotas or producer ids, and sees only the topics and groups "
            "that its user may describe");
        MR_CO_TRY_VOID(co_await read_groups(&account));
        co_return co_await store_groups(&account);
    }

    Task<Result<void>> finish() override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        // If nothing has grown meanwhile, no group's offset was cut back to a copy's end.
        MR_CO_TRY_VOID(co_await check_unchanged());
        const auto finish_one = [this](TopicCopy* topic) -> Task<Result<void>> {
            MR_CO_TRY_VOID(co_await target_.move_head(*topic));
            MR_CO_TRY_VOID(co_await finish_copy(context_.target.controller, topic->stream, topic->id));
            copies_.stop(*topic, Progress::State::kFinished, "");
            co_return ok();
        };
        co_return co_await for_each_at_once(running(), finish_one, 16);
    }

    std::vector<Progress> progress() const override {
        std::vector<Progress> all;
        all.reserve(topics_.size());
        for (const auto& [name, topic] : topics_) all.push_back(progress_of(topic));
        return all;
    }

    Task<void> close() override {
        gate_.shut();
        co_await copies_.close();
        co_await gate_.close();
    }

private:
    Clock& clock() const { return context_.target.runtime.clock; }

    std::vector<TopicCopy*> running() {
        std::vector<TopicCopy*> topics;
        for (auto& [name, topic] : topics_) {
            if (topic.runs()) topics.push_back(&topic);
        }
        return topics;
    }

    std::vector<std::int64_t> ends() const {
        std::vector<std::int64_t> all;
        for (const auto& [name, topic] : topics_) {
            for (const PartitionCopy& partition : topic.partitions) all.push_back(topic.runs() ? partition.end : -1);
        }
        return all;
    }

    Task<Result<void>> check_unchanged() {
        MR_CO_TRY(const bool is_complete, co_await is_caught_up());
        if (is_complete && ends() == accounted_ends_) co_return ok();
        co_return Error{ErrorCode::kUnavailable, "the source still changes; stop its producers"};
    }

    Progress progress_of(const TopicCopy& topic) const {
        Progress progress{
            .name = options_.scope + "/" + topic.name, .state = topic.state, .copied_bytes = topic.copied_bytes};
        progress.trouble = topic.trouble;
        progress.skipped_offsets = topic.skipped_offsets;
        if (!topic.runs()) return progress;
        const auto is_behind_since = [&](MonotonicTime then) {
            progress.behind_since = std::min(then, progress.behind_since.value_or(then));
        };
        if (topic.id == 0) is_behind_since(started_);
        for (const PartitionCopy& partition : topic.partitions) {
            const MonotonicTime seen = partition.newest ? partition.newest->at : started_;
            if (clock().now() > seen + kContactLimit || !partition.newest) is_behind_since(seen);
            if (partition.goal) is_behind_since(partition.goal->at);
            if (!partition.trouble.empty()) is_behind_since(partition.trouble_since);
            if (progress.trouble.empty()) progress.trouble = partition.trouble;
            if (!partition.newest) continue;
            const Bounds& bounds = partition.newest->bounds;
            progress.behind_records += static_cast<std::uint64_t>(
                std::max<std::int64_t>(0, bounds.end - std::max(partition.end, bounds.start)));
        }
        return progress;
    }

    // Runs a blocking question. After a failure the next one gets a new client, because librdkafka 2.0 remembers
    // leaders and coordinators that have moved.
    template <class Question>
    Task<std::invoke_result_t<Question, SourceCluster&>> ask(Question question) {
        using Answer = std::invoke_result_t<Question, SourceCluster&>;
        if (gate_.closed()) co_return Error{ErrorCode::kClosed, "the mirror is stopping"};
        Answer answer = co_await run_blocking(cluster_thread_, [&]() -> Answer {
            if (!cluster_ || doubts_cluster_.exchange(false)) {
                MR_TRY(cluster_, SourceCluster::open(library_, options_.settings));
            }
            return question(*cluster_);
        });
        if (!answer) doubts_cluster_ = true;
        // A broker that restarts may fail a login. The command's advice for a failed login concerns the target.
        if (!answer && answer.error().is(ErrorCode::kUnauthenticated))
            co_return Error{has_logged_in_ ? ErrorCode::kUnavailable : ErrorCode::kPermissionDenied,
                            answer.error().detail()};
        has_logged_in_ = has_logged_in_ || answer.ok();
        co_return answer;
    }

    Task<Result<PartitionNumbers>> offsets_at(PartitionNumbers times) {
        co_return co_await ask([&](SourceCluster& cluster) { return cluster.offsets_at(times); });
    }

    // Brings the list of topics, their partitions, settings and bounds up to date.
    Task<Result<void>> survey() {
        MR_CO_TRY(const SourceTopics found, co_await ask([](SourceCluster& cluster) { return cluster.topics(); }));
        listed_ = found;
        const bool is_first = !has_listed_target_;
        if (is_first) {
            // A copy whose source has gone would otherwise stay unfinished without a word.
            MR_CO_TRY(const std::vector<std::string> copies, co_await target_.list_copies(options_.wants_topic));
            for (const std::string& name : copies) add_topic(name);
            has_listed_target_ = true;
        }
        for (const auto& [name, topic] : found) {
            // A finish must wait for a topic that the source cannot describe now.
            if ((topic.partitions > 0 || context_.finishes) && !topics_.contains(name) && options_.wants_topic(name))
                add_topic(name);
        }
        if (topics_.empty() && context_.finishes)
            co_return Error{ErrorCode::kNotFound,
                            "no topic of the source matches. Check --topics, which takes regular expressions"};
        if (topics_.empty() && is_first) context_.say("no topic of the source matches yet");
        const bool settings_are_due = clock().now() >= settings_due_;
        std::vector<std::string> to_adjust;
        for (TopicCopy* const topic : running()) {
            const auto there = found.find(topic->name);
            if (there != found.end() && there->second.partitions == 0) continue;
            const std::size_t count = there != found.end() ? static_cast<std::size_t>(there->second.partitions) : 0;
            if (count == 0 || count < topic->partitions.size()) {
                doubt(*topic, count);
                continue;
            }
            doubted_since_.erase(topic->name);
            const bool is_due = std::exchange(topic->wants_settings, false) || settings_are_due;
            if (is_due || count > topic->partitions.size() || !topic->trouble.empty()) to_adjust.push_back(topic->name);
        }
        const MonotonicTime began = clock().now();
        MR_CO_TRY_VOID(co_await adjust(std::move(to_adjust), found));
        // Very many topics take no more than a tenth of the time.
        if (settings_are_due) settings_due_ = began + kSettingsEvery + 10 * (clock().now() - began);
        start_copying_ages();
        co_return co_await sight(found);
    }

    // A large source takes minutes to tell them, so this runs beside the surveys.
    void start_copying_ages() {
        std::vector<TopicCopy*> due = running();
        std::erase_if(due, [](const TopicCopy* topic) { return !topic->wants_ages; });
        if (due.empty() || gate_.closed() || std::exchange(copies_ages_, true)) return;
        gate_.spawn(context_.target.runtime.executor, [this, due]() -> Task<void> {
            co_await copy_ages(context_.target, due, offsets_at_, copies_.wall_ms());
            copies_ages_ = false;
        });
    }

    void add_topic(const std::string& name) {
        TopicCopy& topic = topics_[name];
        topic.name = name;
        topic.stream = {options_.scope, stream_of_topic(name)};
        if (const Result<void> named = check_topic_name(name); !named)
            copies_.stop(topic, Progress::State::kStopped, named.error().detail());
    }

    void doubt(TopicCopy& topic, std::size_t partitions) {
        topic.trouble = "the source lacks the topic, or some of its partitions";
        const MonotonicTime since = doubted_since_.try_emplace(topic.name, clock().now()).first->second;
        if (clock().now() < since + kDoubtLimit && !context_.is_dry_run) return;
        copies_.stop(topic, Progress::State::kStopped,
                     partitions > 0 ? made_anew("it has only " + counted(partitions, "partition")).detail()
                                    : "the source has no such topic any more, or hides it from the mirror's user. The "
                                      "mirror topic stays; '--finish --source-lost' makes it an ordinary topic");
    }

    Task<Result<void>> adjust(std::vector<std::string> names, const SourceTopics& found) {
        if (names.empty()) co_return ok();
        const MonotonicTime asked_at = clock().now();
        MR_CO_TRY(const auto all, co_await ask([&](SourceCluster& cluster) { return cluster.settings(names); }));
        SegmentsByTopic finished;
        const auto adjust_one = [&](const std::string& name) -> Task<Result<void>> {
            TopicCopy& topic = topics_.at(name);
            const auto settings = all.find(name);
            Result<void> done = Error{ErrorCode::kUnavailable, "the source has not described the topic"};
            if (settings != all.end() && !settings->second) done = settings->second.error();
            if (settings != all.end() && settings->second)
                done = co_await adjust_topic(topic, found.at(name), *settings->second, asked_at, finished);
            if (gate_.closed()) co_return Error{ErrorCode::kClosed, "the mirror is stopping"};
            if (!done && !client::is_worth_retry(done.error()))
                copies_.stop(topic, Progress::State::kStopped, done.error().detail());
            if (topic.runs()) topic.trouble = done ? "" : done.error().detail();
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(std::move(names), adjust_one, 16));
        co_return co_await judge_finished(finished, found);
    }

    // A copy that was finished before this mirror began may remain from a rehearsal or an earlier failover.
    Task<Result<void>> judge_finished(const SegmentsByTopic& finished, const SourceTopics& found) {
        if (finished.empty()) co_return ok();
        std::vector<PartitionName> names;
        for (const auto& one : finished) {
            for (const std::int32_t index : found.at(one.first).with_leader) names.push_back({one.first, index});
        }
        MR_CO_TRY(const auto all, co_await ask([&](SourceCluster& cluster) { return cluster.bounds(names); }));
        std::map<std::string, std::map<PartitionName, Bounds>> by_topic;
        for (const auto& [name, bounds] : all) by_topic[name.topic][name] = bounds;
        for (const auto& [name, segments] : finished) {
            TopicCopy& topic = topics_.at(name);
            Result<bool> lacks = Error{ErrorCode::kUnavailable, "a partition of the source has no leader"};
            if (std::cmp_equal(by_topic[name].size(), found.at(name).partitions))
                lacks = co_await copies_.lacks_records(topic, segments, by_topic[name]);
            if (gate_.closed()) co_return Error{ErrorCode::kClosed, "the mirror is stopping"};
            if (!lacks && client::is_worth_retry(lacks.error())) {
                topic.trouble = lacks.error().detail();
            } else if (!lacks) {
                copies_.stop(topic, Progress::State::kStopped, lacks.error().detail());
            } else if (*lacks) {
                copies_.stop(topic, Progress::State::kStopped,
                             std::string{"it was finished earlier, and lacks records that the source has now. "} +
                                 kTargetMayBeLive);
            } else {
                copies_.stop(topic, Progress::State::kFinished, "");
            }
        }
        co_return ok();
    }

    Task<Result<void>> adjust_topic(TopicCopy& topic, SourceTopic source, SourceConfig config, MonotonicTime asked_at,
                                    SegmentsByTopic& finished) {
        MR_CO_TRY(const auto shape, co_await target_.adjust(topic, source, config));
        TopicSettings& settings = config.settings;
        if (shape.is_finished && topic.id == 0) {
            topic.settings = std::move(settings);
            finished[topic.name] = shape.partitions;
            co_return ok();
        }
        if (shape.is_finished) {
            copies_.stop(topic, Progress::State::kFinished, "");
            co_return ok();
        }
        // A copy that follows itself would always look complete.
        if (config.id == std::to_string(shape.id))
            co_return Error{ErrorCode::kInvalidArgument, "--from names the target itself. Give it the source"};
        if (topic.id == 0 || settings != topic.settings) topic.settings_since_ms = copies_.wall_ms();
        topic.id = shape.id;
        topic.settings = std::move(settings);
        topic.settings_asked_at = asked_at;
        topic.is_from_kafka = config.id.empty();
        topic.has_other_hash = shape.has_other_hash;
        topic.left_out = std::move(config.left_out);
        topic.copied_partitions = shape.partitions.size();
        if (context_.is_dry_run) {
            for (std::size_t index = 0; std::cmp_less(index, source.partitions); ++index) {
                const PartitionName name{topic.name, static_cast<std::int32_t>(index)};
                if (index < shape.partitions.size()) {
                    topic.partitions.emplace_back(topic, name, shape.partitions[index]).end = shape.ends[index];
                } else {
                    // Only the epoch matters: an existing copy would gain the partition in a later one.
                    topic.partitions.emplace_back(topic, name, SegmentId::of(0, StreamEpoch{shape.id == 0 ? 0 : 1}));
                }
            }
            co_return ok();
        }
        for (std::size_t index = topic.partitions.size(); index < shape.partitions.size(); ++index) {
            const PartitionName name{topic.name, static_cast<std::int32_t>(index)};
            copies_.start(topic.partitions.emplace_back(topic, name, shape.partitions[index]));
        }
        topic.adopt(shape.copy);
        if (topic.ages_trouble.empty() ? !shape.copy.knows_ages() : copies_.wall_ms() > topic.aged_ms + kRetryAgesMs)
            topic.wants_ages = true;
        co_return co_await target_.move_head(topic);
    }

    Task<Result<void>> sight(const SourceTopics& found) {
        std::vector<PartitionName> names;
        for (const TopicCopy* const topic : running()) {
            const auto there = found.find(topic->name);
            if (there == found.end()) continue;
            for (const std::int32_t index : there->second.with_leader) {
                if (index >= 0 && std::cmp_less(index, topic->partitions.size())) names.push_back({topic->name, index});
            }
        }
        const MonotonicTime at = clock().now();
        const std::int64_t wall_ms = copies_.wall_ms();
        MR_CO_TRY(const auto all, co_await ask([&](SourceCluster& cluster) { return cluster.bounds(names); }));
        for (const auto& [name, bounds] : all)
            copies_.note_sighting(topics_.at(name.topic).partitions.at(static_cast<std::size_t>(name.index)),
                                  {bounds, at, wall_ms});
        co_return ok();
    }

    // The positions of stream clients count bytes in the source's segments, and a topic's copy has other segments.
    Task<Result<void>> account_for_readers(Account& account) {
        if (std::ranges::all_of(running(), &TopicCopy::is_from_kafka)) co_return ok();
        account.remarks.insert("a mirror topic gets no scaling policy, tags, seal or --keep-at-most");
        MR_CO_TRY(const auto readers, co_await ask([](SourceCluster& cluster) { return cluster.readers(); }));
        if (!readers) {
            account.remarks.insert("the source does not list its reader groups and bookmarks, which are not copied");
            co_return ok();
        }
        for (const TopicCopy* const topic : running()) {
            for (auto [one, end] = readers->equal_range(topic->stream.stream); one != end; ++one) {
                account.lacking.emplace(Lack::kGroups, "the " + one->second + " reads " + topic->name +
                                                           ", and only Kafka's groups follow a topic. Let it read to "
                                                           "the end, and start it at the mirror topic's tail");
            }
        }
        co_return ok();
    }

    // A program writes its output before it commits its offsets. So the offsets wait until all copies have reached ends
    // that a later survey has seen.
    Task<Result<void>> follow_groups() {
        for (const auto& [name, topic] : topics_) {
            if (unstored_.empty() || topic.state == Progress::State::kFinished) continue;
            if (!topic.runs() && topic.id != 0 && listed_.contains(name))
                co_return Error{ErrorCode::kFailedPrecondition, kPositionsWait + name + " has stopped"};
            const auto is_behind = [this](const PartitionCopy& one) { return one.reached < groups_read_at_; };
            if (topic.runs() &&
                (topic.id == 0 || !topic.trouble.empty() || std::ranges::any_of(topic.partitions, is_behind)))
                co_return ok();
        }
        const MonotonicTime began = clock().now();
        Result<void> done = co_await store_groups(nullptr);
        if (began < groups_due_) co_return done;
        const Result<void> read = co_await read_groups(nullptr);
        // Very many groups take no more than a fifth of the time.
        groups_due_ = began + 5 * (clock().now() - began);
        if (done && read) groups_trouble_.clear();
        co_return done ? read : done;
    }

    Task<Result<void>> read_groups(Account* account) {
        unstored_.clear();
        if (options_.groups.empty() || (running().empty() && account == nullptr)) co_return ok();
        MR_CO_TRY(std::vector<SourceGroup> groups,
                  co_await ask([](SourceCluster& cluster) { return cluster.groups(); }));
        const std::size_t unwanted = std::erase_if(groups, [this](const SourceGroup& group) {
            return std::ranges::none_of(options_.groups, [&](const auto& one) { return one.second(group.name); });
        });
        if (account != nullptr && unwanted > 0)
            account->remarks.insert("--groups leaves out " + counted(unwanted, "group"));
        for (const auto& [expression, matches] : options_.groups) {
            if (account == nullptr || expression.empty() || std::ranges::any_of(groups, matches, &SourceGroup::name))
                continue;
            account->lacking.emplace(
                Lack::kGroups, "--groups '" + expression + "' matches no group that the mirror's user may describe");
        }
        groups_.keep_only(groups);
        std::vector<ReadGroup> read;
        for (auto first = groups.begin(); first != groups.end();) {
            const auto last = first + std::min<std::ptrdiff_t>(kGroupsAtOnce, groups.end() - first);
            const std::vector<SourceGroup> some{std::exchange(first, last), last};
            MR_CO_TRY(auto offsets, co_await ask([&](SourceCluster& cluster) {
                          return Result<decltype(cluster.offsets(some))>{cluster.offsets(some)};
                      }));
            for (std::size_t i = 0; i < some.size(); ++i) {
                if (!offsets[i] && !is_final(offsets[i].error())) doubts_cluster_ = true;
                read.push_back({some[i], std::move(offsets[i])});
            }
        }
        unstored_ = std::move(read);
        groups_read_at_ = clock().now();
        co_return ok();
    }

    // Tries every group, and returns the first error. With an account, a final error goes there instead.
    Task<Result<void>> store_groups(Account* account) {
        Result<void> outcome = ok();
        const auto copy_one = [&](ReadGroup one) -> Task<Result<void>> {
            Result<void> copied = co_await groups_.copy(std::move(one.group), std::move(one.offsets), topics_, account);
            if (account != nullptr && !copied && is_final(copied.error()) && !copied.error().is(ErrorCode::kClosed)) {
                account->lacking.emplace(Lack::kGroups, copied.error().detail());
            } else if (outcome) {
                outcome = std::move(copied);
            }
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(std::exchange(unstored_, {}), copy_one, 16));
        co_return outcome;
    }

    const Context context_;
    const TopicSourceOptions options_;
    const Librdkafka library_;
    TopicCopies topics_;
    std::vector<std::int64_t> accounted_ends_;
    const OffsetsAt offsets_at_ = [this](PartitionNumbers times) { return offsets_at(std::move(times)); };
    bool copies_ages_ = false;
    PartitionCopies copies_;
    GroupCopies groups_;
    TargetTopics target_{context_.target, options_.scope, context_.is_dry_run};
    std::unique_ptr<SourceCluster> cluster_;
    ThreadPool cluster_thread_{"mirror-ask", 1};
    std::atomic<bool> doubts_cluster_ = false;
    bool has_logged_in_ = false;
    bool has_listed_target_ = false;
    const MonotonicTime started_ = clock().now();
    MonotonicTime settings_due_;
    MonotonicTime groups_due_;
    std::string groups_trouble_;
    std::vector<ReadGroup> unstored_;
    MonotonicTime groups_read_at_;
    SourceTopics listed_;  // by the last survey
    std::map<std::string, MonotonicTime> doubted_since_;
    Gate gate_;
};

}  // namespace

Result<std::unique_ptr<Source>> make_topic_source(Context context, TopicSourceOptions options) {
    MR_TRY(const Librdkafka library, Librdkafka::load(options.library));
    options.settings.insert(options.settings.begin(), {"client.id", std::string{kafka::kMirrorClientId}});
    options.settings.emplace_back("bootstrap.servers", options.brokers);
    MR_TRY(auto reader, SourceReader::open(library, options.settings));
    MR_TRY(auto witness, SourceWitness::open(library, options.settings));
    return std::unique_ptr<Source>{std::make_unique<TopicSource>(std::move(context), std::move(options), library,
                                                                 std::move(reader), std::move(witness))};
}

}  // namespace millrace::mirror
