// SPDX-License-Identifier: Apache-2.0
//
// Goal: in any mix of features, a topic loses only the records that its user has given up, and loses those for all
// readers. Method: a seed gives each kind of step a weight, often 0, and applies the steps to a whole server through
// its ports. A plain list says which records must stay, and which must go. A queue in key order is one reader.
// A stream reader that lags must get a truncation error if a deletion has taken a record from it. It may get one
// otherwise only in the case that docs/guarantees.md lists.
#include <map>
#include <set>

#include "common/model/topic.h"
#include "common/model/topic_limits.h"
#include "controller/service/protocol.h"
#include "proto/controller/methods.h"
#include "proto/records/topic_calls.pb.h"
#include "server/kafka/testing/rig/sharer.h"
#include "server/kafka/testing/rig/stream_client.h"
#include "server/kafka/testing/transactor.h"
#include "tests/sim/seeded_test.h"

namespace millrace::kafka::testing {
namespace {

class MixedFeatures : public sim::SeededTest, protected PortRig {
protected:
    MixedFeatures() : PortRig{seed() % 3 == 0 ? 3u : 1u, seed()} {
        if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
        store_options_.journal.file_bytes = 4 << 20;
    }

    // The seeds that once found a fault keep their steps without `has_all_cuts`.
    void run(bool has_all_cuts) {
        subscribes_ = has_all_cuts && random_.one_in(3);
        begin();
        std::vector<std::function<void()>> mix{4, [this] { write(nullptr); }};
        const auto draw = [&](std::uint64_t weight_max, const std::function<void()>& step) {
            if (!random_.one_in(3)) mix.insert(mix.end(), 1 + below(weight_max), step);
        };
        draw(24, [this] { transact(); });
        draw(4, [this] { scale(); });
        draw(2, [this] { add_partitions(); });
        draw(2, [this] { set_policy(std::array{"delete", "compact", "compact,delete"}[below(3)]); });
        draw(2, [this] { set_limit("retention.ms", age_ms_, random_.one_in(4) ? -1 : 20'000 + below(200'000)); });
        draw(2, [this] { set_limit("retention.bytes", size_, random_.one_in(4) ? -1 : 1000 + below(20'000)); });
        draw(3, [this] { delete_records(); });
        draw(2, [this] { erase(); });
        draw(1, [this] { lose_storage(); });
        draw(1, [this] { restart(); });
        draw(3, [this] { pass(65s); });
        draw(12, [this] { work(workers_[below(workers_.size())], false); });
        if (has_all_cuts) {
            const auto some = [this](std::int64_t low) { return random_.one_in(4) ? -1 : low + below(20 * low); };
            draw(2, [this, some] { set_limit(kWholeSizeSetting, whole_size_, some(2000)); });
            draw(1, [this, some] { set_limit(kMaxSizeSetting, max_size_, some(4000)); });
            draw(1, [this, some] { set_limit(kMaxAgeSetting, max_age_ms_, some(40'000)); });
            draw(3, [this] { truncate_at_position(); });
            draw(1, [this] { truncate_at_tail(); });
        }
        for (int step = 0; step < 70 && !HasFailure(); ++step) {
            mix[below(mix.size())]();
            pass(5ms);
            if (random_.one_in(10)) consume();
            if (has_all_cuts && followers_random_.one_in(5)) follow();
            // No lock may expire.
            for (std::size_t i = 0; i < workers_.size() && step % 25 == 24; ++i) work(workers_[i], true);
        }
        if (!HasFailure()) finish();
    }

    // Each transaction lasts three minutes, and at least two are always open.
    void grow_under_long_overlaps() {
        begin();
        set_policy("delete");
        const std::int32_t wanted = partitions_ + 1;
        for (std::size_t minute = 0; minute < 20 && !HasFailure(); ++minute) {
            Sender& sender = senders_[minute % senders_.size()];
            end(sender, true);
            // A hold may delay the begin for five seconds.
            const auto add = sender.transactor.add("t", {0});
            if (code_of(call<AddPartitionsToTxnResponse>(*client_, add)) == Code::kConcurrentTransactions) pass(5s);
            for (int i = 0; i < 12; ++i) write(&sender);
            write(nullptr);
            if (minute == 4) begin_scale(false);
            if (minute == 10) connect().send(CreatePartitionsRequest{{{"t", wanted}}, 60'000});
            if (minute == 5 || minute == 11) EXPECT_TRUE(scale_waits());
            if (minute == 9) EXPECT_FALSE(scale_waits());
            if (minute == 6 && seed() % 2 == 0) restart();
            EXPECT_EQ(std::ssize(read_stream()), std::ranges::count(list_, Fate::kCommitted, &Entry::fate));
            pass(minute == 4 ? 35s : 55s);
        }
        partitions_ = static_cast<std::int32_t>(look_up(*client_, "t").partitions.size());
        EXPECT_EQ(partitions_, wanted);
        finish();
    }

private:
    enum class Fate : std::uint8_t { kOpen, kCommitted, kAborted };
    struct Entry {
        std::int32_t partition = 0;
        std::int64_t offset = 0;
        std::string key;
        std::int64_t sent_ms = 0;
        Fate fate = Fate::kCommitted;
        bool is_transactional = false;
        std::int32_t partitions = 0;  // of the topic, at the write
        std::size_t written = 0;      // these two count the writes and the ends of transactions
        std::size_t committed = 0;
        bool may_go = false;
        bool must_go = false;
        const Sharer* holder = nullptr;
        std::int16_t deliveries = 0;
        bool is_accepted = false;
        bool may_be_cleaned = false;
    };
    struct Follower {
        Position position;
        std::vector<std::int64_t> starts_min;  // the partitions' starts just before it began, and just after
        std::vector<std::int64_t> starts_max;
        std::size_t began = 0;
        std::set<std::size_t> seen{};
        bool was_told = false;
        std::string error{};
    };
    struct Sender {
        Transactor transactor;
        std::vector<std::size_t> open{};
    };
    static constexpr std::int64_t kValueBytes = 1000;
    // With a batch of its own, and the begin and the end of a transaction.
    static constexpr std::int64_t kStoredBytesMax = kValueBytes + 400;

    std::int64_t below(std::uint64_t bound) { return static_cast<std::int64_t>(random_.between(0, bound)); }
    std::int64_t now_ms() { return client_node_.runtime().clock.wall_now().time_since_epoch().count(); }
    void note(const std::string& step) { MR_LOG_INFO("step", {"what", step}); }

    void begin() {
        start();
        client_ = &connect();
        ASSERT_EQ(create(*client_, "t", partitions_, {{"retention.ms", "-1"}}).error_code, Code::kNone);
        if (random_.one_in(4)) set_policy("compact,delete");
        const Named terms{{"millrace.share.order", "key"},
                          {"share.isolation.level", "read_committed"},
                          {"share.record.lock.duration.ms", "3600000"},
                          {"share.delivery.count.limit", "1000"},
                          {"millrace.share.subscriber", subscribes_ ? "true" : "false"}};
        ASSERT_TRUE(call_controller(group_call(GroupCall::CREATE_SHARE, terms)).ok());
        for (const char* name : {"ann", "bob"}) workers_.push_back({name, look_up(*client_, "t").topic_id});
        for (const char* id : {"a", "b", "c"}) {
            Transactor& one = senders_.emplace_back(Transactor{id, 900'000}).transactor;
            ASSERT_EQ(one.accept(call<InitProducerIdResponse>(*client_, one.init())), Code::kNone);
        }
    }

    // A value begins with its record's place in the list.
    void write(Sender* sender) {
        const auto partition = static_cast<std::int32_t>(below(partitions_));
        // Half of the keys move to another partition with each growth.
        const std::int64_t kind = below(6);
        const std::string key =
            std::to_string(kind < 3 ? partition : partitions_ - 1 - partition) + "/" + std::to_string(kind);
        Values values;
        for (std::int64_t count = 1 + below(3); count > 0; --count)
            values.emplace_back(std::to_string(list_.size() + values.size())).resize(kValueBytes, '.');
        BatchHeader header;
        if (sender != nullptr) {
            Transactor& one = sender->transactor;
            ASSERT_EQ(code_of(call<AddPartitionsToTxnResponse>(*client_, one.add("t", {partition}))), Code::kNone);
            std::int32_t& next = one.sequences[{"t", partition}];
            header = {.transactional = true, .producer_id = one.producer, .producer_epoch = one.epoch};
            header.base_sequence = std::exchange(next, next + static_cast<std::int32_t>(values.size()));
        }
        ProduceRequest request = produce_request("t", partition, batch_of(values, header, key));
        if (sender != nullptr) request.transactional_id = sender->transactor.id;
        const std::int64_t sent_ms = now_ms();
        client_->send(request);
        const ProduceResponse::Partition done = acknowledgement(*client_);
        ASSERT_EQ(done.error_code, Code::kNone);
        note(request.transactional_id.value_or("-") + " writes " + key + " at " + std::to_string(done.base_offset));
        ++changes_;
        for (std::int64_t i = 0; i < std::ssize(values); ++i) {
            if (sender != nullptr) sender->open.push_back(list_.size());
            list_.push_back({partition, done.base_offset + i, key, sent_ms, sender ? Fate::kOpen : Fate::kCommitted,
                             sender != nullptr, partitions_, changes_, changes_});
        }
    }
    void transact() {
        Sender& sender = senders_[below(senders_.size())];
        random_.one_in(3) ? end(sender) : write(&sender);
    }
    void end(Sender& sender, bool must_commit = false) {
        if (sender.open.empty()) return;
        const bool commits = must_commit || !random_.one_in(3);
        note(sender.transactor.id + (commits ? " commits" : " aborts"));
        ASSERT_EQ(call<EndTxnResponse>(*client_, sender.transactor.end(commits)).error_code, Code::kNone);
        ++changes_;
        for (const std::size_t place : std::exchange(sender.open, {})) {
            list_[place].fate = commits ? Fate::kCommitted : Fate::kAborted;
            list_[place].committed = changes_;
        }
        world_.run_for(200ms);
    }

    // The controller may refuse: the segments belong to two partitions, or another scale is under way.
    void begin_scale(bool may_merge) {
        namespace pb = controller::service::pb;
        const auto ask = [this](const char* method, const google::protobuf::Message& request) {
            return call_controller({proto::controller_method(method), request.SerializeAsString(), {}, {}});
        };
        pb::ScaleRequest request;
        request.mutable_streaminfo()->set_scope("kafka");
        request.mutable_streaminfo()->set_stream("t");
        pb::SegmentRanges all;
        ASSERT_TRUE(all.ParseFromString(ask("getCurrentSegments", request.streaminfo()).value()));
        const int first = static_cast<int>(below(all.segmentranges_size()));
        const int last = std::min(first + (may_merge && random_.one_in(3) ? 1 : 0), all.segmentranges_size() - 1);
        for (int i = first; i <= last; ++i) request.add_sealedsegments(all.segmentranges(i).segmentid().segmentid());
        const KeyRange keys{all.segmentranges(first).minkey(), all.segmentranges(last).maxkey()};
        const std::vector<KeyRange> ranges = divide_partitions({keys}, first == last ? 2 : 1).value();
        for (const KeyRange& range : ranges) {
            auto& one = *request.add_newkeyranges();
            one.set_start(range.low);
            one.set_end(range.high);
        }
        note(ask("scale", request) ? "scale" : "no scale");
    }
    void scale() {
        begin_scale(true);
        world_.run_for(2s);
        let_scale_end();
        pass(2s);
    }
    bool scale_waits() {
        records::TopicRequest request;
        request.set_scope("kafka");
        request.set_topic("t");
        request.set_with_offsets(true);
        records::Topic topic;
        EXPECT_TRUE(topic.ParseFromString(
            call_controller({std::string{proto::kDescribeTopicMethod}, request.SerializeAsString(), {}, {}}).value()));
        return topic.scale_waits();
    }
    // A scale waits for transactions of the usual length. A further one overlaps their ends.
    void let_scale_end() {
        if (!scale_waits()) return;
        note("the scale waits");
        const auto idle = std::ranges::find_if(senders_, [](const Sender& one) { return one.open.empty(); });
        if (idle != senders_.end()) write(&*idle);
        write(nullptr);
        for (auto one = senders_.begin(); one != senders_.end(); ++one) {
            if (one != idle) end(*one);
        }
        if (idle != senders_.end()) end(*idle);
        pass(10s);
        ASSERT_FALSE(scale_waits());
    }
    void add_partitions() {
        if (partitions_ >= 5) return;
        const CreatePartitionsRequest request{{{"t", partitions_ + 1}}, 60'000};
        note("growth: " +
             std::string{to_string(call<CreatePartitionsResponse>(*client_, request).results.at(0).error_code)});
        let_scale_end();
        partitions_ = static_cast<std::int32_t>(look_up(*client_, "t").partitions.size());
    }

    Code set(const std::string& name, const std::string& value) {
        note(name + "=" + value);
        const IncrementalAlterConfigsRequest request{
            {{ResourceType::kTopic, "t", {{name, ConfigOperation::kSet, value}}}}};
        const Code code = call<IncrementalAlterConfigsResponse>(*client_, request).responses.at(0).error_code;
        give_up_records();
        return code;
    }
    void set_limit(const std::string& name, std::int64_t& limit, std::int64_t value) {
        ASSERT_EQ(set(name, std::to_string(value)), Code::kNone);
        limit = value;
        if (name == kPartitionSizeSetting && value < 0) whole_size_ = -1;
    }
    void set_policy(const std::string& policy) {
        const Code code = set("cleanup.policy", policy);
        // A partition of several segments cannot be compacted.
        if (code == Code::kInvalidConfig && policy != "delete") return;
        ASSERT_EQ(code, Code::kNone);
        compacts_ = policy != "delete";
        deletes_ = policy != "compact";
    }
    void delete_records() {
        if (list_.empty() || !deletes_) return;
        const Entry first_kept = list_[below(list_.size())];
        note("delete " + std::to_string(first_kept.partition) + " before " + std::to_string(first_kept.offset));
        const DeleteRecordsRequest request{{{"t", {{first_kept.partition, first_kept.offset}}}}, 30'000};
        const Code code = call<DeleteRecordsResponse>(*client_, request).topics.at(0).partitions.at(0).error_code;
        ASSERT_EQ(code, Code::kNone);
        for (Entry& one : list_) {
            if (one.partition == first_kept.partition && one.offset < first_kept.offset)
                one.may_go = one.must_go = true;
        }
    }

    // Only the records that a reader has got may go, and a reader that goes on from there misses none.
    void truncate_at_position() {
        if (!deletes_) return;
        StreamClient client{world_, client_node_};
        const StreamClient::Read read = client.read({}, static_cast<std::size_t>(below(list_.size() + 1)));
        const Result<void> done = client.truncate(read.position);
        note("truncation at " + read.position.to_string() + (done ? "" : ": " + done.error().detail()));
        // Retention may have passed the position meanwhile.
        EXPECT_TRUE(done.ok() || done.error().is(ErrorCode::kFailedPrecondition) ||
                    done.error().is(ErrorCode::kTruncated))
            << done.error().to_string();
        for (const std::string& payload : read.payloads) list_.at(std::stoul(payload)).may_go = true;
        consume();
    }
    void truncate_at_tail() {
        if (!deletes_) return;
        note("truncation at the tail");
        const Result<bool> done = StreamClient{world_, client_node_}.truncate_to_tail();
        std::set<std::int32_t> held;
        for (Entry& one : list_) {
            if (one.fate == Fate::kOpen) held.insert(one.partition);
            if (!held.contains(one.partition)) one.may_go = one.must_go = true;
        }
        EXPECT_TRUE(done.ok() || (!held.empty() && done.error().detail().find("open transaction") != std::string::npos))
            << done.error().to_string();
    }

    void erase() {
        note("erasure");
        const cluster::ChoreStep step = store().begin_chore(cluster::Chore::kErase);
        cluster::ChoreReport report;
        const auto is_done = [&] { return on(node_.runtime().executor, [&] { return step(report); }); };
        for (int turn = 0; turn < 20 && !world_.run(is_done); ++turn) world_.run_for(100ms);
    }
    // No snapshot covers what happens meanwhile, so a restart replays it.
    void lose_storage() {
        note("the storage goes away");
        expect_error_lines("cannot reach");
        node_.disk().faults().unreachable = "/data/storage/";
        write(nullptr);
        erase();
        pass(random_.one_in(2) ? 65s : 1s);
        node_.disk().faults().unreachable.clear();
        random_.one_in(2) ? restart() : pass(35s);
    }
    void restart() {
        note("crash");
        node_.crash();
        stop();
        start();
        // A coordinator closes the connections that are older than itself.
        world_.run_for(5s);
        client_ = &connect();
        pass(2s);
    }
    void pass(std::chrono::milliseconds time) {
        world_.run_for(time);
        // The port closes a connection that stays idle for long.
        if (time > 1s) look_up(*client_, "t");
        for (Sharer& worker : workers_) worker.client = time > 1s ? nullptr : worker.client;
        for (Sender& sender : senders_) {
            if (!sender.open.empty() && now_ms() - list_[sender.open.front()].sent_ms > 400'000) end(sender);
        }
        give_up_records();
    }

    // Marks the records that the present settings allow the server to delete.
    void give_up_records() {
        std::map<std::int32_t, std::int64_t> later_bytes;
        std::set<std::string> later_keys;
        for (auto one = list_.rbegin(); one != list_.rend(); ++one) {
            const auto is_older = [&](std::int64_t limit) { return limit >= 0 && now_ms() - one->sent_ms >= limit; };
            // The ends of transactions with earlier records count too.
            const std::int64_t later = later_bytes[one->partition] + 400;
            const auto exceeds = [](std::int64_t bytes, std::int64_t limit) { return limit >= 0 && bytes >= limit; };
            // No partition shrinks below its share, except that "at most" takes finished records first.
            const bool is_finished = !subscribes_ || one->is_accepted;
            const bool is_due = is_older(age_ms_) || exceeds(later, size_) ||
                                exceeds(later * partitions_, whole_size_) ||
                                (subscribes_ && exceeds(std::ssize(list_) * kStoredBytesMax, max_size_));
            const bool is_forced = is_older(max_age_ms_) || exceeds(later * partitions_, max_size_);
            one->may_be_cleaned |= compacts_ && later_keys.contains(one->key);
            one->may_go |= (deletes_ && ((is_due && is_finished) || is_forced)) || one->may_be_cleaned;
            later_bytes[one->partition] += kStoredBytesMax;
            if (one->fate == Fate::kCommitted) later_keys.insert(one->key);
        }
    }
    void check(const std::string& reader, const std::multiset<std::size_t>& seen) {
        give_up_records();
        std::set<std::int32_t> held;  // the partitions with an open transaction before the record
        for (std::size_t place = 0; place < list_.size(); ++place) {
            const Entry& one = list_[place];
            if (one.fate == Fate::kOpen) held.insert(one.partition);
            const bool may_come = one.fate == Fate::kCommitted && !one.must_go;
            const bool must_come = may_come && !one.may_go && !held.contains(one.partition);
            ASSERT_LE(seen.count(place), may_come ? 1u : 0u) << reader << ": " << one.key << " at " << one.offset;
            ASSERT_GE(seen.count(place), must_come ? 1u : 0u) << reader << ": " << one.key << " at " << one.offset;
        }
    }
    std::int64_t start_of(std::int32_t partition) {
        const ListOffsetsRequest request{
            .topics = {{"t", {{.partition_index = partition, .timestamp = kEarliestOffset}}}}};
        return call<ListOffsetsResponse>(*client_, request).topics.at(0).partitions.at(0).offset;
    }
    std::multiset<std::size_t> consume() {
        std::multiset<std::size_t> seen;
        for (std::int32_t partition = 0; partition < partitions_; ++partition) {
            for (std::int64_t offset = 0, before = -1; std::exchange(before, offset) < offset;) {
                const auto fetched = fetch(*client_, committed_fetch_request("t", partition, offset));
                if (fetched.error_code == Code::kOffsetOutOfRange) {
                    offset = start_of(partition);
                    continue;
                }
                EXPECT_EQ(fetched.error_code, Code::kNone);
                const std::vector<FetchedRecord> records = committed_records_of(fetched, offset).value();
                for (const FetchedRecord& record : records) {
                    const Entry& one = list_.at(*seen.insert(std::stoul(record.value)));
                    EXPECT_EQ(std::pair(one.partition, one.offset), std::pair(partition, record.offset));
                }
            }
        }
        check("a consumer", seen);
        return seen;
    }
    std::multiset<std::size_t> read_stream() {
        const StreamClient::Read read = StreamClient{world_, client_node_}.read();
        for (const Error& error : read.errors) ADD_FAILURE() << error.to_string();
        std::multiset<std::size_t> seen;
        std::map<std::string, std::size_t> newest;  // by key
        for (const std::string& payload : read.payloads) {
            const std::size_t place = *seen.insert(std::stoul(payload));
            // A transaction's records come at its commit.
            if (const Entry& one = list_.at(place); !one.is_transactional)
                EXPECT_LE(std::exchange(newest[one.key], place), place) << one.key << " at " << one.offset;
        }
        check("a stream reader", seen);
        return seen;
    }

    std::vector<std::int64_t> starts() {
        std::vector<std::int64_t> all(5);
        for (std::int32_t partition = 0; partition < partitions_; ++partition) all[partition] = start_of(partition);
        return all;
    }
    // One step of a reader that begins at the head, and later resumes from the text of its position, again and again.
    void follow(bool to_tail = false) {
        StreamClient client{world_, client_node_};
        if (!follower_) {
            const std::vector<std::int64_t> before = starts();
            follower_ = Follower{client.read({}, 0).position, before, starts(), changes_};
            return note("a follower begins at " + follower_->position.to_string());
        }
        to_tail = to_tail || followers_random_.one_in(3);
        const StreamClient::Read read = client.read(Position::parse(follower_->position.to_string()).value(),
                                                    to_tail ? SIZE_MAX : followers_random_.between(1, 8));
        follower_->position = read.position;
        note("the follower comes to " + read.position.to_string());
        for (const std::string& payload : read.payloads)
            EXPECT_TRUE(follower_->seen.insert(std::stoul(payload)).second);
        for (const Error& error : read.errors) {
            EXPECT_TRUE(error.is(ErrorCode::kTruncated)) << error.to_string();
            follower_->was_told = true;
            follower_->error = error.detail();
        }
        if (to_tail) check_follower(*std::exchange(follower_, {}));
    }
    void check_follower(const Follower& follower) {
        give_up_records();
        const std::vector<std::int64_t> now = starts();
        bool has_missed = false;
        bool may_err = false;
        for (std::size_t place = 0; place < list_.size(); ++place) {
            const Entry& one = list_[place];
            if (one.fate != Fate::kCommitted || follower.seen.contains(place)) continue;
            has_missed |= one.offset >= follower.starts_min[one.partition] && one.offset < now[one.partition];
            // The store names one bound for all records before a segment's start. After a further deletion, that bound
            // no longer shows that this record was gone before the reader began.
            may_err |= one.offset < follower.starts_max[one.partition] && lies_ahead(one, follower) &&
                       follower.starts_min[one.partition] < now[one.partition];
            EXPECT_TRUE(follower.was_told || one.may_be_cleaned || one.offset < follower.starts_max[one.partition])
                << "a reader has missed " << one.key << " at " << one.offset << " without an error";
        }
        EXPECT_TRUE(has_missed || may_err || follower.error.empty())
            << "a reader that has missed nothing got: " << follower.error;
    }
    // Whether the head at which the reader began lay before this deleted record. Its commit may have come later, or
    // after the write of a kept record in its partition. After a growth, it follows the older records of all
    // partitions.
    bool lies_ahead(const Entry& deleted, const Follower& follower) const {
        return deleted.committed > follower.began || std::ranges::any_of(list_, [&](const Entry& kept) {
                   const bool is_earlier = kept.partition == deleted.partition ? kept.written <= deleted.committed
                                                                               : kept.partitions < deleted.partitions;
                   return is_earlier && kept.offset >= follower.starts_min[kept.partition];
               });
    }

    // Takes records, and settles some of those that the worker holds. Returns whether it had any.
    bool work(Sharer& worker, bool accepts_all) {
        if (worker.client == nullptr) worker.reconnect(connect());
        const auto response = call<ShareFetchResponse>(*worker.client, worker.fetch(partitions_, 1000));
        give_up_records();
        for (const Delivery& taken : deliveries_of(response)) {
            Entry& one = list_.at(std::stoul(taken.value));
            const std::string what = worker.member + " takes " + one.key + " at " + std::to_string(one.offset);
            note(what);
            EXPECT_EQ(std::pair(one.partition, one.offset), std::pair(taken.partition, taken.offset));
            EXPECT_TRUE(one.fate == Fate::kCommitted && !one.must_go && !one.is_accepted) << what;
            EXPECT_EQ(taken.count, one.holder == &worker ? one.deliveries : ++one.deliveries) << what;
            for (const Entry& other : list_) {
                if (other.key != one.key || other.fate == Fate::kAborted) continue;
                const bool is_in_order = &other < &one ? other.is_accepted || other.may_go : other.deliveries == 0;
                EXPECT_TRUE(&other == &one ? !one.holder || one.holder == &worker : !other.holder && is_in_order)
                    << what << ", despite the one at " << other.offset;
            }
            one.holder = &worker;
        }
        for (Entry& one : list_) {
            if (one.holder != &worker || (!accepts_all && random_.one_in(3))) continue;
            one.holder = nullptr;
            one.is_accepted = accepts_all || !random_.one_in(4);
            worker.judge(one.partition, one.offset, one.is_accepted ? kAccept : kRelease);
        }
        if (worker.verdicts.empty()) return false;
        const auto settled = call<ShareAcknowledgeResponse>(*worker.client, worker.acknowledge());
        for (const auto& partition : settled.responses.at(0).partitions) EXPECT_EQ(partition.error_code, Code::kNone);
        return true;
    }
    void finish_queue() {
        for (int idle = 0, turn = 0; idle < 2 && !HasFailure(); ++turn)
            idle = work(workers_[turn % 2], true) ? 0 : idle + 1;
        std::multiset<std::size_t> accepted;
        for (std::size_t place = 0; place < list_.size(); ++place) {
            if (list_[place].is_accepted && !list_[place].must_go) accepted.insert(place);
        }
        check("a queue", accepted);
    }

    void finish() {
        for (Sender& sender : senders_) end(sender);
        pass(65s);
        set_limit("retention.ms", age_ms_, -1);
        set_limit(kWholeSizeSetting, whole_size_, -1);
        set_limit(kMaxSizeSetting, max_size_, -1);
        set_limit(kMaxAgeSetting, max_age_ms_, -1);
        set_limit("retention.bytes", size_, -1);
        erase();
        restart();
        EXPECT_EQ(read_stream(), consume());
        if (follower_) follow(true);
        finish_queue();

        set_policy(compacts_ ? "compact,delete" : "delete");
        set_limit("retention.ms", age_ms_, 1000);
        pass(3min);
        for (Entry& one : list_) one.must_go = true;
        consume();
        read_stream();
    }

    Random& random_ = world_.random();
    SeededRandom followers_random_{seed()};
    std::optional<Follower> follower_;
    Client* client_ = nullptr;
    std::vector<Entry> list_;  // in the order of the writes
    std::size_t changes_ = 0;
    std::vector<Sender> senders_;
    std::vector<Sharer> workers_;
    std::int32_t partitions_ = random_.one_in(2) ? 1 : 2;
    bool compacts_ = false;
    bool deletes_ = true;
    std::int64_t age_ms_ = -1;
    std::int64_t size_ = -1;
    std::int64_t whole_size_ = -1;
    std::int64_t max_age_ms_ = -1;
    std::int64_t max_size_ = -1;
    bool subscribes_ = false;
};

TEST_P(MixedFeatures, LoseOnlyWhatTheUserHasGivenUp) { run(true); }

class EarlierMix : public MixedFeatures {};

TEST_P(EarlierMix, LoseOnlyWhatTheUserHasGivenUp) { run(false); }

class LongOverlaps : public MixedFeatures {};

TEST_P(LongOverlaps, LetATopicSplitAndGrow) { grow_under_long_overlaps(); }

INSTANTIATE_TEST_SUITE_P(Seeds, LongOverlaps, sim::seeds(2), sim::seed_name);
INSTANTIATE_TEST_SUITE_P(Seeds, MixedFeatures, sim::seeds(12), sim::seed_name);
// In these, a second deletion passes deleted records that lie in a reader's way.
INSTANTIATE_TEST_SUITE_P(NeedlessErrors, MixedFeatures,
                         ::testing::Values(std::uint64_t{703}, std::uint64_t{833}, std::uint64_t{1147}),
                         sim::seed_name);
// These delete records before a commit whose first batches are cleaned.
INSTANTIATE_TEST_SUITE_P(Overhangs, EarlierMix, ::testing::Values(std::uint64_t{10126}, std::uint64_t{10333}),
                         sim::seed_name);
// These cut a segment whose predecessor keeps records, after a growth, or a transaction during a scale.
INSTANTIATE_TEST_SUITE_P(BeyondTheHead, EarlierMix,
                         ::testing::Values(std::uint64_t{53}, std::uint64_t{151}, std::uint64_t{727}), sim::seed_name);

}  // namespace
}  // namespace millrace::kafka::testing
