// SPDX-License-Identifier: Apache-2.0
//
// Judges each answer that the clients of a topic get, as it arrives. An answer must not be older than anything that any
// client had learned before the request left, so a caller takes known() before it sends, and passes it with the answer.
// Thread rule: the world's thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "common/runtime/clock.h"

namespace millrace::testing {

class Violations {
public:
    explicit Violations(const Clock& clock) : clock_{clock} {}

    // Keeps only the first few, because the others usually follow from those.
    void add(const std::string& who, const std::string& what);
    const std::string& text() const { return text_; }
    bool empty() const { return text_.empty(); }

private:
    const Clock& clock_;
    std::string text_;
};

class TopicChecker {
public:
    struct Bounds {
        std::int64_t start = 0;
        std::int64_t end = 0;
    };

    TopicChecker(Violations& violations, std::int32_t partitions);

    // Returns the writer's next value. The writer has no space in its name, and sends all values to one partition.
    std::string next_value(const std::string& writer);
    // A writer with a dot in its name is one of Kafka's, and has several keys. Any other writer's name is its key.
    static std::string key_of(std::string_view value);
    static bool is_in_prelude(std::int64_t offset);
    // Readers may miss this value of a transaction, unless the test calls keep() or one reader has seen it.
    void may_lose(std::string_view value) { optional_.insert(origin_of(value)); }
    void keep(std::string_view value) { optional_.erase(origin_of(value)); }
    // Returns the start that the deletion must reach. In a prelude, that is the first byte of the event which stays.
    std::int64_t will_delete_before(std::int32_t partition, std::int64_t offset);
    Bounds known(std::int32_t partition) const { return partitions_.at(partition).known; }

    void saw_producer_id(const std::string& who, std::int64_t id);
    // For an acknowledgement and for a read alike.
    void saw_record(const std::string& who, std::int32_t partition, std::int64_t offset, std::string_view value);
    // A fetch has left out the offsets from `from` up to `to`. That is right only in the gap which `trust-disks`
    // leaves, and no record may ever show there.
    void saw_skip(const std::string& who, std::int32_t partition, std::int64_t from, std::int64_t to);
    // For a reader that must get each record once, and each key in order.
    void saw_event(const std::string& who, std::string_view value);
    // The lowest known offset whose record the reader still needs.
    std::int64_t first_unseen(const std::string& who, std::int32_t partition);
    // Later readers may or may not get the records before the highest offsets that will_delete_before() has had.
    void forget_deleted();
    bool has_seen_all(const std::string& who);
    void check_has_seen_all(const std::string& who);
    void saw_start(const std::string& who, std::int32_t partition, Bounds before, std::int64_t start);
    void saw_end(const std::string& who, std::int32_t partition, Bounds before, std::int64_t end);
    // REQUIRES: the offset was at most the known end when the request left.
    void saw_out_of_range(const std::string& who, std::int32_t partition, std::int64_t offset);
    // REQUIRES: every value has been acknowledged, and a reader has read each partition from offset 0 to its end.
    void check_order_and_losses();

private:
    struct Origin {
        std::string writer;
        std::uint64_t sequence = 0;  // from 1
        auto operator<=>(const Origin&) const = default;
        std::string to_string() const { return writer + " " + std::to_string(sequence); }
    };
    struct Partition {
        Bounds known;
        std::int64_t start_max = 0;
        std::map<std::int64_t, Origin> records;
        std::map<std::int64_t, std::int64_t> skips;  // the first skipped offset, by the next used one
    };

    struct Reader {
        std::set<Origin> seen;
        std::map<std::string, std::uint64_t> last;  // by key
    };

    static std::string value_of(const Origin& origin);
    static Origin origin_of(std::string_view value);
    bool was_written(std::string_view value);
    // Calls `visit` for each record that must not be lost.
    void for_each_kept(const std::function<void(const Origin&)>& visit) const;

    Violations& violations_;
    std::vector<Partition> partitions_;
    const std::uint64_t losses_before_;             // that earlier tests of this process have accepted
    std::map<std::string, std::uint64_t> written_;  // by writer
    std::map<Origin, std::string> places_;
    std::set<std::int64_t> producer_ids_;
    std::size_t values_ = 0;
    std::set<Origin> optional_;
    std::set<Origin> forgotten_;  // also in optional_
    std::map<std::string, Reader> readers_;
};

class GroupChecker {
public:
    // The commits that a partition's offset must not precede.
    struct Floor {
        std::uint64_t commit = 0;
        std::int32_t generation = 0;
    };
    struct Known {
        std::int32_t generation = 0;
        std::vector<Floor> floors;  // by partition
    };

    GroupChecker(Violations& violations, const Clock& clock, std::int32_t partitions);

    Known known() const { return known_; }
    // A join, a sync, a heartbeat or a commit has succeeded in this generation.
    void saw_generation(const std::string& who, const Known& before, std::int32_t generation);
    void saw_share(const std::string& member, std::int32_t generation, std::int32_t partition);

    // Returns the commit's number, which travels as the offset's metadata.
    std::uint64_t will_commit(std::int32_t partition, std::int64_t offset, std::int32_t generation);
    void saw_acknowledged(const std::string& who, std::uint64_t number);
    void saw_refused(const std::string& who, std::uint64_t number);
    void saw_offset(const std::string& who, std::int32_t partition, const Known& before, std::int64_t offset,
                    std::string_view metadata);
    // The offset of the newest commit that has certainly taken effect; -1 if there is none.
    std::int64_t committed(std::int32_t partition) const;

    void saw_heartbeat(const std::string& member, std::int32_t generation, MonotonicTime sent);
    // Whether so many members have had a heartbeat in the newest generation, and every partition has a commit.
    bool is_formed(std::size_t members) const;
    // From now on the group may rebalance only after a member has gone without a heartbeat for about this long.
    void expect_no_rebalance(std::chrono::nanoseconds session) { session_ = session; }
    void saw_rebalance(const std::string& member, const std::string& sign);
    // Whether no member has missed its session since expect_no_rebalance().
    bool is_steady() const;

private:
    struct Commit {
        std::int32_t partition = 0;
        std::int64_t offset = 0;
        std::int32_t generation = 0;
        // Commits with higher numbers left after this one had taken effect.
        std::optional<std::uint64_t> last_rival{};
        bool was_refused = false;
    };
    struct Heartbeat {
        std::int32_t generation = 0;
        MonotonicTime sent;
    };

    Violations& violations_;
    const Clock& clock_;
    Known known_;
    std::vector<Commit> commits_;                                          // the first has the number 1
    std::map<std::pair<std::int32_t, std::int32_t>, std::string> owners_;  // by generation and partition
    std::map<std::string, Heartbeat> heartbeats_;                          // each member's last successful one
    std::optional<std::chrono::nanoseconds> session_;
};

}  // namespace millrace::testing
