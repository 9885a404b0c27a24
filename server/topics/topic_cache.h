// SPDX-License-Identifier: Apache-2.0
//
// Remembers topics, so that Produce and Fetch need no metadata store. That store names the topics that have changed.
// An entry is valid until it is named, and also while the store does not answer. Callers share each read.
// Thread rule: any loop; start() and close() on the main loop. Lifetime: close() must have completed before
// destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/base/mutex.h"
#include "common/model/key_range.h"
#include "common/model/topic_settings.h"
#include "proto/records/topic_calls.pb.h"
#include "segmentstore/groups/topic_ids.h"
#include "server/topics/control.h"

namespace millrace::records {
class Topic;
class TopicsVersion;
}  // namespace millrace::records

namespace millrace::kafka::topic_service {

struct Topic {
    struct Partition {
        std::string name;  // of its first segment; a later topic of the same name has other ones
        ContainerId container;
        SegmentId first_segment{};
        std::int64_t first_offset = 0;  // its container counts from here
        std::int64_t prelude_bytes = 0;
        KeyRange keys{};

        // The first readable offset, given that of the container. A truncation there hides the prelude.
        std::int64_t start(std::int64_t in_container) const {
            return in_container == first_offset ? first_offset - prelude_bytes : in_container;
        }
        bool has_in_prelude(std::int64_t offset) const {
            return offset < first_offset && offset >= start(first_offset);
        }
    };

    std::string name;
    std::uint64_t id = 0;
    std::vector<Partition> partitions{};
    TopicSettings settings{};  // those that a user has given
    PartitionSettings applied{};
    StreamName stream{};
    std::int32_t replicas = 0;             // 0: nobody has chosen a replication factor
    std::vector<std::string> inherited{};  // the names in `settings` that have the server's defaults
    // For each time that it got more partitions, oldest first: the end of each partition that it had before.
    std::vector<std::vector<std::int64_t>> growths{};
};
inline TopicId id_of(const Topic& topic) { return to_topic_id(topic.id); }
using TopicHandle = std::shared_ptr<const Topic>;
using TopicList = std::shared_ptr<const std::vector<TopicHandle>>;

class TopicCache {
public:
    static constexpr std::chrono::seconds kCheckEvery{1};
    static constexpr std::chrono::seconds kCheckLimit{2};
    static constexpr std::chrono::seconds kPageLimit{20};
    // Beyond about 30 MB, the scopes that nobody uses go. A partition weighs 1, and a topic kTopicWeight more.
    static constexpr std::size_t kWeightMax = 250'000;
    static constexpr std::size_t kTopicWeight = 6;

    // The arguments must outlive this object.
    TopicCache(const Runtime& main, Control& control) : main_{main}, control_{control} {}
    void start(std::uint32_t containers);
    Task<void> close();

    // Makes later calls see every change that preceded this one, if the metadata store answers. Without it they lag by
    // about kCheckEvery.
    Task<void> refresh();
    // Whether that store has failed to answer the last check.
    bool is_cut_off() {
        const MutexLock lock{mutex_};
        return is_cut_off_;
    }

    // These check no permission. Errors: kNotFound; kInUse (the name belongs to another stream); others are transient.
    Task<Result<TopicHandle>> find(std::string scope, std::string name);
    Task<Result<TopicHandle>> find(std::string scope, TopicId id);
    // Sorted by name. A scope that does not exist has no topics.
    Task<Result<TopicList>> list(std::string scope);
    // Those whose whole names match an expression of RE2. kInvalidArgument: it is malformed or too large.
    Task<Result<TopicList>> match(std::string scope, std::string pattern);
    // Rises when the topics may have changed. The cache watches for changes as long as somebody asks.
    std::uint64_t generation(const std::string& scope);

    TopicHandle to_topic(const std::string& scope, const records::Topic& record) const;

private:
    // Rises whenever a check finds changes. A read gets the generation from before it, so a change meanwhile outdates
    // it.
    using Generation = std::uint64_t;
    struct Entry {
        TopicHandle topic;  // null if it is gone, or was never read
        Generation read = 0;
        Generation changed = 0;
    };
    struct Scope {
        // Whether the entry shows every change up to `wanted`.
        bool is_valid(const Entry& entry, Generation wanted) const;
        void put(const std::string& stream, TopicHandle topic, Generation read);
        void tidy();

        std::map<std::string, Entry> entries;  // by the names of their streams
        Generation changed = 1;
        Generation all_changed = 1;  // a check could not name the changes
        Generation all_read = 0;     // unless this is lower, every topic has an entry
        TopicList list;
        std::vector<TopicHandle> by_id;            // the list in the order of the ids
        std::map<std::string, TopicList> matches;  // in the list, by pattern
        Generation listed = 0;
        std::size_t single_reads = 0;  // since all_changed
        std::size_t running_reads = 0;
        std::size_t weight = 0;
        bool is_tidy = false;
        int idle_checks = 0;
    };
    struct Flight {
        std::optional<Result<void>> outcome;
        Signal ended;
    };

    // These return null unless the cache has seen every change up to `wanted`. With 0, anything will do.
    TopicHandle cached(const std::string& scope, const std::string& stream, Generation wanted) MR_REQUIRES(mutex_);
    TopicList cached_list(const std::string& scope, Generation wanted) MR_REQUIRES(mutex_);

    // The following functions run on the main loop. An empty `stream` stands for the scope's list.
    Task<Result<void>> share_read(std::string scope, std::string stream, Generation wanted);
    Task<Result<void>> read_topic(const std::string& scope, const std::string& stream, Generation generation);
    Task<Result<void>> read_list(const std::string& scope, Generation generation);
    Task<Result<void>> read_all(const std::string& scope, Generation generation);
    void note_changes(const records::TopicsVersion& news) MR_REQUIRES(mutex_);
    void trim() MR_REQUIRES(mutex_);
    Task<void> check_version();
    Task<void> watch();

    const Runtime& main_;
    Control& control_;
    std::uint32_t containers_ = 0;

    Mutex mutex_;
    std::map<std::string, Scope> scopes_ MR_GUARDED_BY(mutex_);
    Generation generation_ MR_GUARDED_BY(mutex_) = 1;
    bool is_cut_off_ MR_GUARDED_BY(mutex_) = false;  // the last check failed

    // Only the main loop uses the following members.
    std::optional<std::uint64_t> version_;
    std::int64_t changes_ = 0;
    std::map<std::pair<std::string, std::string>, std::shared_ptr<Flight>> flights_;
    Permits reads_{64};
    std::uint64_t checks_begun_ = 0;
    std::uint64_t checks_done_ = 0;
    Signal checked_;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::kafka::topic_service
