// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/history/history_folder.h"

#include <algorithm>

#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "segmentstore/storage/open/open_storage.h"

namespace millrace::storage {

namespace {

constexpr const char* kTakenName = "taken";
constexpr std::size_t kNoteShownMax = 400;

std::string history_name(const char* kind, std::uint64_t first, std::uint64_t second) {
    return kind + ("-" + hex_digits(first, 16)) + "-" + hex_digits(second, 16);
}

}  // namespace

HistoryFolder::HistoryFolder(LongTermStorage& storage)
    : storage_{storage}, folder_{"history/" + to_hex(storage.id())} {}

std::string HistoryFolder::link_name(HistoryLink link) { return history_name("link", link.number, link.nonce); }
std::string HistoryFolder::question_name(std::uint64_t question) { return history_name("question", question, 0); }
std::string HistoryFolder::answer_name(std::uint64_t question, std::uint64_t nonce) {
    return history_name("answer", question, nonce);
}
std::string HistoryFolder::rest_name(std::uint64_t nonce) { return history_name("rest", nonce, 0); }

Task<Result<HistoryListing>> HistoryFolder::list() {
    MR_CO_TRY(const std::vector<std::string> names, co_await storage_.list_documents(folder_));
    HistoryListing listing;
    for (const std::string& name : names) {
        listing.is_taken = listing.is_taken || name == kTakenName;
        if (name.size() < 33) continue;
        const auto first = parse_hex_digits(std::string_view{name}.substr(name.size() - 33, 16));
        const auto second = parse_hex_digits(std::string_view{name}.substr(name.size() - 16));
        if (!first || !second) continue;
        if (name == link_name({*first, *second})) listing.links.insert({*first, *second});
        if (name == question_name(*first)) listing.questions.insert(*first);
        if (name == rest_name(*first)) listing.rests.insert(*first);
        if (name == answer_name(*first, *second)) listing.answers[*first].push_back(name);
    }
    co_return listing;
}

Task<Result<void>> HistoryFolder::create(std::string name, std::string note) {
    const Result<void> created =
        co_await storage_.create_document(folder_ + "/" + name, Bytes{encode_history_note(note)});
    // An earlier attempt has succeeded after all.
    co_return !created && created.error().is(ErrorCode::kAlreadyExists) ? ok() : created;
}

Task<bool> HistoryFolder::has_rest(std::uint64_t nonce) {
    co_return (co_await storage_.read_document(folder_ + "/" + rest_name(nonce))).ok();
}

Task<Result<void>> HistoryFolder::wake(std::set<std::uint64_t> rests) {
    if (rests.empty() || MR_MUTANT("history.wakes_nobody")) co_return ok();
    const auto end_rest = [this](std::uint64_t nonce) { return remove(rest_name(nonce)); };
    co_return co_await for_each_at_once(std::vector(rests.begin(), rests.end()), end_rest);
}

Task<std::string> HistoryFolder::writers(std::vector<std::string> names) {
    std::vector<std::string> notes;
    for (const std::string& name : names) {
        const Result<Bytes> bytes = co_await storage_.read_document(folder_ + "/" + name);
        const Result<std::string> note = bytes ? decode_history_note(bytes->view()) : bytes.error();
        std::string text = note ? note->substr(0, kNoteShownMax) : "an unknown server";
        std::ranges::replace_if(text, [](unsigned char one) { return one < ' '; }, '?');
        notes.push_back(std::move(text));
    }
    std::ranges::sort(notes);
    co_return join(notes, ", ");
}

Task<std::string> HistoryFolder::last_writer() {
    const Result<HistoryListing> listing = co_await list();
    std::vector<std::string> names;
    if (listing && !listing->links.empty()) names.push_back(link_name(*listing->links.rbegin()));
    co_return co_await writers(std::move(names));
}

Task<void> HistoryFolder::withdraw(std::uint64_t question) {
    if (!co_await remove(question_name(question))) co_return;
    Result<HistoryListing> listing = co_await list();
    if (!listing) co_return;
    for (const std::string& name : listing->answers[question]) (void)co_await remove(name);
}

Task<Result<void>> HistoryFolder::announce_new_owner(std::string owner) {
    MR_CO_TRY_VOID(co_await create(kTakenName, std::move(owner)));
    MR_CO_TRY(const HistoryListing listing, co_await list());
    co_return co_await wake(listing.rests);
}

Task<std::string> HistoryFolder::new_owner(Runtime runtime) {
    const bool needs_word = !MR_MUTANT("history.any_mark_is_a_recovery");
    if (needs_word) {
        if (!co_await storage_.read_document(folder_ + "/" + kTakenName)) co_return "";
    }
    // The recovery may have died before it changed the id.
    const auto now = co_await open_storage(runtime, storage_.place());
    if (!now || (*now)->id() == storage_.id()) co_return "";
    std::vector<std::string> names{kTakenName};
    co_return co_await writers(std::move(names));
}

Task<Result<std::map<std::string, bool>>> list_histories(LongTermStorage& storage) {
    MR_CO_TRY(const std::vector<std::string> ids, co_await storage.list_documents("history"));
    std::map<std::string, bool> histories;
    for (const std::string& id : ids) {
        if (id.size() != 2 * kUnmarked.size() || id.find_first_not_of("0123456789abcdef") != std::string::npos)
            continue;
        MR_CO_TRY(const std::vector<std::string> names, co_await storage.list_documents("history/" + id));
        histories[id] = std::ranges::count(names, kTakenName) > 0;
    }
    co_return histories;
}

Task<Result<std::string>> living_servers(Runtime runtime, LongTermStorage& storage) {
    HistoryFolder folder{storage};
    MR_CO_TRY(HistoryListing listing, co_await folder.list());
    // Only servers of earlier releases have used this storage, and they do not answer.
    if (listing.links.empty()) co_return std::string{};
    const std::uint64_t question = runtime.random.next();
    MR_CO_TRY_VOID(co_await folder.create(HistoryFolder::question_name(question), "a command"));
    MR_CO_TRY(listing, co_await folder.list());
    MR_CO_TRY_VOID(co_await folder.wake(listing.rests));
    MonotonicTime until = runtime.clock.now() + kHistoryPatience;
    for (bool is_last = false; !is_last;) {
        co_await sleep_for(runtime.clock, std::chrono::milliseconds{500});
        is_last = runtime.clock.now() >= until;
        MR_CO_TRY(listing, co_await folder.list());
        MR_CO_TRY_VOID(co_await folder.wake(listing.rests));
        // One more poll brings the answers of the other servers.
        if (listing.answers.contains(question)) until = std::min(until, runtime.clock.now() + kHistoryPoll);
    }
    std::string names = co_await folder.writers(listing.answers[question]);
    co_await folder.withdraw(question);
    co_return names;
}

}  // namespace millrace::storage
