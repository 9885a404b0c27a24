// SPDX-License-Identifier: Apache-2.0
//
// The documents below meta/history/<storage id>: links, questions and answers
// (docs/formats/storage-directory.md#the-history-of-a-storage). Each name has a random part, so no name is written
// twice, and nothing relies on an exclusive creation.
// Thread rule: one executor. Lifetime: the storage outlives the folder and its calls.
#pragma once

#include <chrono>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "segmentstore/storage/history/history_record.h"
#include "segmentstore/storage/long_term_storage.h"

namespace millrace::storage {

// A running server lists the folder this often.
inline constexpr std::chrono::seconds kHistoryPoll{2};
// A question without an answer for this long has no listener: a server has missed two polls by then.
inline constexpr std::chrono::seconds kHistoryPatience = 3 * kHistoryPoll;

struct HistoryListing {
    std::set<HistoryLink> links;
    std::set<std::uint64_t> questions;
    std::map<std::uint64_t, std::vector<std::string>> answers;  // the names of each question's answers
    std::set<std::uint64_t> rests;
    bool is_taken = false;
};

class HistoryFolder {
public:
    explicit HistoryFolder(LongTermStorage& storage);

    static std::string link_name(HistoryLink link);
    static std::string question_name(std::uint64_t question);
    static std::string answer_name(std::uint64_t question, std::uint64_t nonce);
    static std::string rest_name(std::uint64_t nonce);

    // Also checks the storage's mark.
    Task<Result<HistoryListing>> list();
    Task<Result<void>> create(std::string name, std::string note);
    Task<Result<void>> remove(std::string name) { return storage_.remove_document(folder_ + "/" + name); }
    // A resting server only reads a document of its own, which costs far less than a listing. So whoever adds a
    // question, a link or a new owner lists the folder afterwards, and removes these documents with wake().
    Task<bool> has_rest(std::uint64_t nonce);
    Task<Result<void>> wake(std::set<std::uint64_t> rests);
    // The notes of these documents, as one text for a message.
    Task<std::string> writers(std::vector<std::string> names);
    // The writer of the newest link; empty if there is none, or if the listing fails.
    Task<std::string> last_writer();
    // Removes a question and its answers. Running servers remove what this leaves behind.
    Task<void> withdraw(std::uint64_t question);

    // Leaves word for the servers that know the storage by its present id, before that id changes.
    Task<Result<void>> announce_new_owner(std::string owner);
    // Returns the announced owner if the id has changed; empty if the storage is merely missing or another one.
    Task<std::string> new_owner(Runtime runtime);

private:
    LongTermStorage& storage_;
    const std::string folder_;
};

// Returns the ids that have a folder, in hex, each with whether a recovery or an import has announced a new owner.
Task<Result<std::map<std::string, bool>>> list_histories(LongTermStorage& storage);

// Asks through the storage which servers run on it, and returns their names; empty if none answers in time.
Task<Result<std::string>> living_servers(Runtime runtime, LongTermStorage& storage);

}  // namespace millrace::storage
