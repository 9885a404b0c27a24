// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/topic_source.h"

#include <algorithm>

#include "cli/mirror/copy_calls.h"
#include "cli/mirror/kafka/group_copies.h"
#include "cli/mirror/kafka/target_topics.h"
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
        const MonotonicTime began = clock().now();
        if (began < groups_due_) co_return ok();
        const Result<void> copied = co_await copy_groups();
        // Very many groups take no more than a fifth of the time.
        groups_due_ = began + 5 * (clock().now() - began);
        const std::string trouble = copied ? "" : copied.error().detail();
        if (std::exchange(groups_trouble_, trouble) != trouble && !copied && !gate_.closed()) context_.say(trouble);
        co_return ok();
    }

    Task<Result<bool>> is_caught_up() override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        const MonotonicTime began = clock().now();
        MR_CO_TRY_VOID(co_await survey());
        const auto is_complete = [&](const PartitionCopy& one) {
            return one.is_caught_up(context_.copies_truncations) && one.newest->at >= began;
        };
        co_return std::ranges::all_of(running(), [&](const TopicCopy* topic) {
            return topic->id != 0 && topic->trouble.empty() && std::ranges::all_of(topic->partitions, is_complete);
        });
    }

    Task<Result<void>> finish() override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        const Error changing{ErrorCode::kUnavailable, "the source still changes; stop its producers"};
        settings_due_ = {};
        MR_CO_TRY(const bool was_complete, co_await is_caught_up());
        if (!was_complete) co_return changing;
        const std::vector<std::int64_t> ends_before = ends();
        MR_CO_TRY_VOID(co_await copy_groups());
        std::vector<PartitionCopy*> partitions;
        for (TopicCopy* const topic : running()) {
            for (PartitionCopy& partition : topic->partitions) partitions.push_back(&partition);
        }
        MR_CO_TRY_VOID(co_await copies_.confirm(std::move(partitions)));
        // If nothing has grown meanwhile, no group's offset was cut back to a copy's end.
        MR_CO_TRY(const bool is_complete, co_await is_caught_up());
        if (!is_complete || ends() != ends_before) co_return changing;
        const auto finish_one = [this](TopicCopy* topic) -> Task<Result<void>> {
            MR_CO_TRY_VOID(co_await target_.move_head(*topic));
            records::CopyRequest request;
            request.set_id(topic->id);
            request.set_change(records::CopyRequest::FINISH);
            MR_CO_TRY_VOID(co_await change_copy(context_.target.controller, topic->stream, std::move(request)));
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
            for (const PartitionCopy& partition : topic.partitions) all.push_back(partition.end);
        }
        return all;
    }

    Progress progress_of(const TopicCopy& topic) const {
        Progress progress{
            .name = options_.scope + "/" + topic.name, .state = topic.state, .copied_bytes = topic.copied_bytes};
        progress.trouble = topic.trouble;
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
            if (!cluster_ || std::exchange(doubts_cluster_, false)) {
                MR_TRY(cluster_, SourceCluster::open(library_, options_.settings));
            }
            return question(*cluster_);
        });
        doubts_cluster_ = !answer;
        // A broker that restarts may fail a login. The command's advice for a failed login concerns the target.
        if (!answer && answer.error().is(ErrorCode::kUnauthenticated))
            co_return Error{has_logged_in_ ? ErrorCode::kUnavailable : ErrorCode::kPermissionDenied, answer.error().detail()};
        has_logged_in_ = has_logged_in_ || answer.ok();
        co_return answer;
    }

    // Brings the list of topics, their partitions, settings and bounds up to date.
    Task<Result<void>> survey() {
        MR_CO_TRY(const SourceTopics found, co_await ask([](SourceCluster& cluster) { return cluster.topics(); }));
        const bool is_first = !has_listed_target_;
        if (is_first) {
            // A copy whose source has gone would otherwise stay unfinished without a word.
            MR_CO_TRY(const std::vector<std::string> copies, co_await target_.list_copies(options_.wants_topic));
            for (const std::string& name : copies) add_topic(name);
            has_listed_target_ = true;
        }
        for (const auto& [name, topic] : found) {
            if (topic.partitions > 0 && !topics_.contains(name) && options_.wants_topic(name)) add_topic(name);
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
        co_return co_await sight(found);
    }

    void add_topic(const std::string& name) {
        TopicCopy& topic = topics_[name];
        topic.name = name;
        topic.stream = {options_.scope, stream_of_topic(name)};
    }

    void doubt(TopicCopy& topic, std::size_t partitions) {
        topic.trouble = "the source lacks the topic, or some of its partitions";
        if (clock().now() < doubted_since_.try_emplace(topic.name, clock().now()).first->second + kDoubtLimit) return;
        copies_.stop(topic, Progress::State::kStopped,
                     partitions > 0 ? made_anew("it has only " + counted(partitions, "partition")).detail()
                                    : "the source has no such topic any more, or hides it from the mirror's user. The "
                                      "copy stays; '--finish --source-lost' makes it an ordinary topic");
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
                done = co_await adjust_topic(topic, found.at(name).partitions, *settings->second, asked_at, finished);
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
                             "the copy was finished earlier, and lacks records that the source has now. Mirror into "
                             "another scope, or delete the copy");
            } else {
                copies_.stop(topic, Progress::State::kFinished, "");
            }
        }
        co_return ok();
    }

    Task<Result<void>> adjust_topic(TopicCopy& topic, std::int32_t partitions, TopicSettings settings,
                                    MonotonicTime asked_at, SegmentsByTopic& finished) {
        const auto source_id = settings.extract(std::string{kafka::kTopicIdSetting});
        // A Millrace keeps records whatever their timestamps are, and makes itself known only to our own client id.
        is_surely_kafka_ =
            !source_id && std::ranges::count(options_.settings, "client.id", &KafkaSettings::value_type::first) == 1;
        MR_CO_TRY(const auto shape, co_await target_.adjust(topic, partitions, settings));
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
        if (source_id && source_id.mapped() == std::to_string(shape.id))
            co_return Error{ErrorCode::kInvalidArgument, "--from names the target itself. Give it the source"};
        if (topic.id == 0 || settings != topic.settings) topic.settings_since_ms = copies_.wall_ms();
        if (topic.id == 0 && !source_id && to_partition_settings(settings, 0).deletes &&
            number_of(settings, "retention.bytes") >= 0) {
            context_.say("once " + topic.name + " is finished, each partition keeps its retention.bytes of " +
                         std::string{value_of(settings, "retention.bytes")} +
                         ". Kafka keeps up to segment.bytes more, so raise the limit if you rely on that");
        }
        topic.id = shape.id;
        topic.settings = std::move(settings);
        topic.settings_asked_at = asked_at;
        for (std::size_t index = topic.partitions.size(); index < shape.partitions.size(); ++index) {
            const PartitionName name{topic.name, static_cast<std::int32_t>(index)};
            copies_.start(topic.partitions.emplace_back(topic, name, shape.partitions[index]));
        }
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

    // Tries every group, and returns the first error.
    Task<Result<void>> copy_groups() {
        if (!options_.wants_group || running().empty()) co_return ok();
        MR_CO_TRY(std::vector<std::string> groups,
                  co_await ask([](SourceCluster& cluster) { return cluster.groups(); }));
        std::erase_if(groups, std::not_fn(options_.wants_group));
        groups_.keep_only(groups);
        Result<void> outcome = ok();
        for (auto first = groups.begin(); first != groups.end();) {
            const auto last = first + std::min<std::ptrdiff_t>(kGroupsAtOnce, groups.end() - first);
            const std::vector<std::string> some{std::exchange(first, last), last};
            MR_CO_TRY(auto offsets, co_await ask([&](SourceCluster& cluster) {
                          return Result<decltype(cluster.offsets(some))>{cluster.offsets(some)};
                      }));
            const auto copy_one = [&](std::size_t i) -> Task<Result<void>> {
                doubts_cluster_ = doubts_cluster_ || !offsets[i];
                Result<void> copied = offsets[i] ? ok() : offsets[i].error();
                if (copied) copied = co_await groups_.copy(some[i], std::move(*offsets[i]), topics_);
                if (outcome) outcome = std::move(copied);
                co_return ok();
            };
            MR_CO_TRY_VOID(co_await for_each_at_once(context_.target.runtime.executor, some.size(), copy_one));
        }
        co_return outcome;
    }

    const Context context_;
    const TopicSourceOptions options_;
    const Librdkafka library_;
    TopicCopies topics_;
    bool is_surely_kafka_ = false;
    PartitionCopies copies_;
    GroupCopies groups_;
    TargetTopics target_{context_.target, options_.scope};
    std::unique_ptr<SourceCluster> cluster_;
    ThreadPool cluster_thread_{"mirror-ask", 1};
    bool doubts_cluster_ = false;
    bool has_logged_in_ = false;
    bool has_listed_target_ = false;
    const MonotonicTime started_ = clock().now();
    MonotonicTime settings_due_;
    MonotonicTime groups_due_;
    std::string groups_trouble_;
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
