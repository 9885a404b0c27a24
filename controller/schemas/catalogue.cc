// SPDX-License-Identifier: Apache-2.0
#include "controller/schemas/catalogue.h"

#include <algorithm>
#include <set>

#include "common/auth/crypto.h"
#include "common/base/binary.h"
#include "common/base/crc32c.h"

namespace millrace::controller::schemas {
namespace {

constexpr std::size_t kDigestBytes = 12;

// Returns the place where the element with this key is, or belongs.
template <class List, class Key, class KeyOf>
int place_in(const List& list, const Key& key, KeyOf key_of) {
    const auto is_before = [&](const auto& element) { return (element.*key_of)() < key; };
    return static_cast<int>(std::partition_point(list.begin(), list.end(), is_before) - list.begin());
}

template <class List>
auto& insert_at(List& list, int place) {
    list.Add();
    std::rotate(list.pointer_begin() + place, list.pointer_end() - 1, list.pointer_end());
    return list[place];
}

template <class List, class Test>
void erase_where(List& list, Test test) {
    int kept = 0;
    for (int i = 0; i < list.size(); ++i) {
        if (!test(list[i])) list.SwapElements(kept++, i);
    }
    list.DeleteSubrange(kept, list.size() - kept);
}

std::uint32_t reference_key(const std::string& subject, std::uint32_t number) {
    return crc32c(as_bytes(subject + " " + std::to_string(number)));
}

std::set<std::uint32_t> ids_in_use(const Index& index, bool with_deleted) {
    std::set<std::uint32_t> ids;
    for (const Index::Subject& subject : index.subjects()) {
        for (const Index::Version& version : subject.versions()) {
            if (with_deleted || !version.deleted()) ids.insert(version.id());
        }
    }
    return ids;
}

std::vector<std::uint32_t> referrers(const Index& index, const Reply& targets, bool with_deleted) {
    std::set<std::uint32_t> keys;
    for (const auto& target : targets.versions()) keys.insert(reference_key(target.subject(), target.number()));
    const std::set<std::uint32_t> in_use = ids_in_use(index, with_deleted);
    std::vector<std::uint32_t> ids;
    for (const Index::Entry& entry : index.schemas()) {
        const auto is_target = [&](std::uint32_t key) { return keys.contains(key); };
        if (in_use.contains(entry.id()) && std::ranges::any_of(entry.references(), is_target))
            ids.push_back(entry.id());
    }
    return ids;
}

void retire(Index& index, std::vector<std::uint32_t>& unused) {
    const std::set<std::uint32_t> in_use = ids_in_use(index, true);
    for (const Index::Entry& entry : index.schemas()) {
        if (in_use.contains(entry.id())) continue;
        unused.push_back(entry.id());
        Index::Entry& retired = *index.add_retired();
        retired.set_id(entry.id());
        retired.set_digest(entry.digest());
    }
    erase_where(*index.mutable_schemas(), [&](const Index::Entry& entry) { return !in_use.contains(entry.id()); });
    index.mutable_retired()->DeleteSubrange(0, std::max(0, index.retired_size() - kRetiredMax));
}

}  // namespace

Index::Subject& subject_to_change(Index& index, const std::string& name) {
    const int place = place_in(index.subjects(), name, &Index::Subject::name);
    if (find_subject(index, name) == nullptr) insert_at(*index.mutable_subjects(), place).set_name(name);
    return *index.mutable_subjects(place);
}

void drop_empty_subjects(Index& index) {
    erase_where(*index.mutable_subjects(), [](const Index::Subject& subject) {
        return subject.versions().empty() && subject.compatibility() == schema::kInherited &&
               subject.normalize() == schema::kUnset && subject.mode() == schema::kNoMode;
    });
}

Reply unless_full(const Index& index, Reply reply) {
    std::size_t bytes = 0;
    for (const Index::Entry& entry : index.schemas()) bytes += entry.bytes();
    if (bytes <= kScopeBytesMax && index.ByteSizeLong() <= kIndexBytesMax) return reply;
    return refusal(schema::kNotPermitted,
                   "the scope's registry is full: it holds 16 MiB of schemas, and 400 KiB of subjects and versions. "
                   "Delete some permanently, or use another scope");
}

Reply refusal(schema::Refusal code, std::string reason) {
    Reply reply;
    reply.set_refusal(code);
    reply.add_reasons(std::move(reason));
    return reply;
}

void add_to(Reply& reply, const std::string& subject, const Index::Version& version) {
    Reply::Version& added = *reply.add_versions();
    added.set_subject(subject);
    added.set_number(version.number());
    added.set_id(version.id());
    added.set_deleted(version.deleted());
}

const Index::Subject* find_subject(const Index& index, const std::string& name) {
    const int place = place_in(index.subjects(), name, &Index::Subject::name);
    return place < index.subjects_size() && index.subjects(place).name() == name ? &index.subjects(place) : nullptr;
}

const Index::Entry* find_entry(const Index& index, std::uint32_t id) {
    const int place = place_in(index.schemas(), id, &Index::Entry::id);
    return place < index.schemas_size() && index.schemas(place).id() == id ? &index.schemas(place) : nullptr;
}

schema::Compatibility compatibility_of(const Index& index, const std::string& name) {
    const Index::Subject* const subject = find_subject(index, name);
    const std::uint32_t mode =
        subject && subject->compatibility() != 0 ? subject->compatibility() : index.compatibility();
    return mode != schema::kInherited ? static_cast<schema::Compatibility>(mode) : schema::kBackward;
}

schema::Switch normalize_of(const Index& index, const std::string& name) {
    const Index::Subject* const subject = find_subject(index, name);
    return static_cast<schema::Switch>(subject && subject->normalize() != 0 ? subject->normalize() : index.normalize());
}

Reply select_versions(const Index& index, const std::string& name, std::int32_t number, bool with_deleted) {
    const Index::Subject* const subject = find_subject(index, name);
    Reply reply;
    bool exists = false;
    for (const Index::Version& version : (subject ? *subject : Index::Subject::default_instance()).versions()) {
        if (version.deleted() && !with_deleted) continue;
        exists = true;
        if (number == schema::kNewestVersion) reply.clear_versions();
        if (number <= 0 || version.number() == static_cast<std::uint32_t>(number)) add_to(reply, name, version);
    }
    if (!exists) return refusal(schema::kNoSubject, "the subject '" + name + "' has no schema");
    if (!reply.versions().empty()) return reply;
    return refusal(schema::kNoVersion, "the subject '" + name + "' has no version " + std::to_string(number));
}

Reply read_index(const Index& index, const Request& request) {
    Reply reply;
    if (request.action() == Request::LIST_SUBJECTS) {
        for (const Index::Subject& subject : index.subjects()) {
            const auto newest = std::find_if(subject.versions().rbegin(), subject.versions().rend(),
                                             [](const Index::Version& version) { return !version.deleted(); });
            if (newest != subject.versions().rend()) {
                add_to(reply, subject.name(), *newest);
            } else if (request.deleted() && !subject.versions().empty()) {
                add_to(reply, subject.name(), *subject.versions().rbegin());
            }
        }
        return reply;
    }
    if (const bool lists = request.action() == Request::LIST_SCHEMAS;
        lists || request.action() == Request::GET_SCHEMA) {
        std::set<std::uint32_t> ids{request.ids().begin(), request.ids().end()};
        if (!lists) ids = {request.id()};
        for (const Index::Subject& subject : index.subjects()) {
            for (const Index::Version& version : subject.versions()) {
                if (ids.empty() || ids.contains(version.id())) add_to(reply, subject.name(), version);
            }
        }
        if (lists || !reply.versions().empty()) return reply;
        return refusal(schema::kNoSchema, "the scope has no schema with the id " + std::to_string(request.id()));
    }
    if (request.action() != Request::GET_COMPATIBILITY) {
        const bool lists = request.action() == Request::LIST_VERSIONS;
        const std::int32_t number = lists ? 0 : request.number() == 0 ? schema::kNewestVersion : request.number();
        reply = select_versions(index, request.subject(), number, request.deleted());
    }
    if (request.action() == Request::LIST_REFERRERS) {
        const std::vector<std::uint32_t> ids = referrers(index, reply, request.deleted());
        reply.clear_versions();
        for (const std::uint32_t id : ids) reply.add_versions()->set_id(id);
    }
    const Index::Subject* const subject = find_subject(index, request.subject());
    reply.set_compatibility(compatibility_of(index, request.subject()));
    reply.set_inherited(!request.subject().empty() && (!subject || subject->compatibility() == schema::kInherited));
    if (subject != nullptr) reply.set_own_mode(subject->mode());
    reply.set_normalize(normalize_of(index, request.subject()));
    reply.set_inherits_normalize(!request.subject().empty() && (!subject || subject->normalize() == schema::kUnset));
    return reply;
}

std::string digest_of(std::string_view text) { return auth::hmac_sha512("schema", text).substr(0, kDigestBytes); }

Index::Entry entry_for(const Index& index, const records::SchemaRecord& record, const std::string& identity) {
    Index::Entry entry;
    std::set<std::string> references;
    for (const records::SchemaRecord::Reference& one : record.references()) {
        entry.add_references(reference_key(one.subject(), one.number()));
        references.insert(one.subject() + " " + std::to_string(one.number()) + " " + std::to_string(one.id()) + " " +
                          one.name() + "\n");
    }
    std::string digested = std::to_string(record.format()) + " " + std::to_string(references.size()) + "\n";
    for (const std::string& line : references) digested += line;
    entry.set_digest(digest_of(digested + identity));
    entry.set_bytes(static_cast<std::uint32_t>(record.ByteSizeLong()));

    std::set<std::uint32_t> taken;
    for (const auto* const list : {&index.schemas(), &index.retired()}) {
        for (const Index::Entry& other : *list) {
            if (other.digest() == entry.digest()) entry.set_id(other.id());
            taken.insert(other.id());
        }
    }
    if (entry.id() != 0) return entry;
    std::uint32_t id = BigEndianReader{as_bytes(entry.digest())}.u32() % kIdMax + 1;
    while (taken.contains(id)) id = id % kIdMax + 1;
    entry.set_id(id);
    return entry;
}

bool has_issued(const Index& index, const Index::Entry& entry) {
    // entry_for() never chooses the id of another digest.
    return find_entry(index, entry.id()) != nullptr ||
           std::ranges::count(index.retired(), entry.id(), &Index::Entry::id) > 0;
}

Reply put_version(Index& index, const std::string& name, std::uint32_t number, bool deleted,
                  const Index::Entry& entry) {
    Index::Subject& subject = subject_to_change(index, name);
    if (number > kIdMax) {
        return refusal(schema::kNotPermitted,
                       "the subject '" + name + "' has the highest possible version. Delete that one permanently");
    }
    if (subject.versions_size() >= kVersionsMax) {
        return refusal(schema::kNotPermitted, "the subject '" + name + "' has " + counted(kVersionsMax, "version") +
                                                  ", which is the limit. Delete old ones permanently");
    }
    Index::Version& version =
        insert_at(*subject.mutable_versions(), place_in(subject.versions(), number, &Index::Version::number));
    version.set_number(number);
    version.set_id(entry.id());
    version.set_deleted(deleted);
    if (find_entry(index, entry.id()) == nullptr) {
        insert_at(*index.mutable_schemas(), place_in(index.schemas(), entry.id(), &Index::Entry::id)) = entry;
        erase_where(*index.mutable_retired(), [&](const Index::Entry& old) { return old.id() == entry.id(); });
    }
    Reply reply;
    add_to(reply, name, version);
    reply.set_created(true);
    return unless_full(index, std::move(reply));
}

Reply add_version(Index& index, const Request& request, const Index::Entry& entry) {
    const std::string& name = request.subject();
    const Index::Subject& subject = subject_to_change(index, name);
    const std::uint32_t last = subject.versions().empty() ? 0 : subject.versions().rbegin()->number();
    if (request.number() > 0 && static_cast<std::uint32_t>(request.number()) != last + 1) {
        return refusal(schema::kInvalidSchema, "the next version of '" + name + "' is " + std::to_string(last + 1) +
                                                   ", not " + std::to_string(request.number()));
    }
    return put_version(index, name, last + 1, false, entry);
}

Reply set_compatibility(Index& index, const Request& request) {
    if (request.compatibility() > schema::kFullTransitive || request.normalize() > schema::kRemoved) {
        return refusal(schema::kInvalidCompatibility, "this server does not know that setting");
    }
    // A removal returns the settings that it ends.
    const bool sets_normalize = request.normalize() == schema::kOff || request.normalize() == schema::kOn;
    Reply reply;
    reply.set_compatibility(request.compatibility() != 0 ? request.compatibility()
                                                         : compatibility_of(index, request.subject()));
    reply.set_normalize(sets_normalize ? request.normalize() : normalize_of(index, request.subject()));
    const auto change = [&](auto& settings) {
        if (!request.keeps_compatibility()) settings.set_compatibility(request.compatibility());
        if (request.normalize() != schema::kUnset) settings.set_normalize(sets_normalize ? request.normalize() : 0);
    };
    if (request.subject().empty()) {
        change(index);
        return reply;
    }
    change(subject_to_change(index, request.subject()));
    drop_empty_subjects(index);
    return request.compatibility() == 0 && !sets_normalize ? reply : unless_full(index, std::move(reply));
}

Reply delete_versions(Index& index, const Request& request, std::vector<std::uint32_t>& unused) {
    const bool whole = request.number() == 0;
    const bool with_deleted = request.permanent() || request.number() != schema::kNewestVersion;
    Reply reply = select_versions(index, request.subject(), request.number(), with_deleted);
    if (reply.refusal() != 0) return reply;
    const std::string what =
        (whole ? "" : "version " + std::to_string(reply.versions(0).number()) + " of ") + "'" + request.subject() + "'";
    const bool all_deleted = std::ranges::all_of(reply.versions(), &Reply::Version::deleted);
    if (request.permanent() && !all_deleted) {
        return refusal(whole ? schema::kSubjectNotDeleted : schema::kVersionNotDeleted,
                       what + " must first be deleted softly");
    }
    if (!request.permanent() && all_deleted) {
        return refusal(whole ? schema::kSubjectDeleted : schema::kVersionDeleted, what + " is already deleted softly");
    }

    Index::Subject& subject = subject_to_change(index, request.subject());
    const auto is_chosen = [&](const Index::Version& version) {
        return whole || version.number() == reply.versions(0).number();
    };
    for (Index::Version& version : *subject.mutable_versions())
        version.set_deleted(version.deleted() || is_chosen(version));
    if (request.permanent()) erase_where(*subject.mutable_versions(), is_chosen);
    // The versions that go now may refer to each other.
    if (const auto ids = referrers(index, reply, request.permanent()); !ids.empty()) {
        return refusal(schema::kReferenced, "the schema " + std::to_string(ids.front()) + " refers to " + what);
    }
    if (!request.permanent()) {
        erase_where(*reply.mutable_versions(), [](const Reply::Version& version) { return version.deleted(); });
        return reply;
    }
    if (whole) {
        subject.clear_compatibility();
        subject.clear_normalize();
        subject.clear_mode();
    }
    drop_empty_subjects(index);
    retire(index, unused);
    return reply;
}

}  // namespace millrace::controller::schemas
