// SPDX-License-Identifier: Apache-2.0
#include "controller/schemas/registry.h"

#include <algorithm>
#include <map>

#include "common/base/error_reasons.h"
#include "common/base/lines.h"
#include "common/runtime/blocking_pool.h"
#include "common/telemetry/log.h"
#include "controller/schemas/catalogue.h"
#include "controller/schemas/meaning.h"
#include "controller/schemas/modes.h"
#include "controller/schemas/nodes.h"
#include "controller/store/buckets.h"
#include "controller/store/values.h"
#include "proto/controller/methods.h"
#include "proto/controller/ticket.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::schemas {
namespace {

using records::SchemaRecord;
using KnownMeaning = std::shared_ptr<const Meaning>;
using Parsed = std::shared_ptr<const schema::Schema>;

// Each call holds its request while it waits.
constexpr std::size_t kCallsMax = 128;
constexpr int kAttemptsMax = 64;
// For all comparisons of one call. Parsing a byte counts as two steps.
constexpr std::size_t kCheckStepsMax = 10 * schema::kSchemaStepsMax;
constexpr int kReasonsMax = 10;
// The bytes that one call may load and parse to find another spelling, in its subject and then in its scope. Each node
// that it reads counts as kLoadBytes more. The first limit covers a full subject, unless its versions import much.
constexpr std::size_t kSubjectSearchBytesMax = 32 * 1024 * 1024;
constexpr std::size_t kScopeSearchBytesMax = 8 * 1024 * 1024;
constexpr std::size_t kLoadBytes = 4096;
// A reply to GET_SCHEMAS ends after the schema that crosses this size.
constexpr std::size_t kPartsBytesMax = 1024 * 1024;
constexpr int kIdsMax = 1000;

bool lost_race(const Error& error) {
    return error.fate() == Fate::kNotApplied && (error.is(ErrorCode::kVersionMismatch) ||
                                                 error.is(ErrorCode::kAlreadyExists) || error.is(ErrorCode::kNotFound));
}

// Adds the reasons why one schema may not follow the other, and returns the steps that this took.
Result<std::size_t> compare(const schema::Schema& fresh, const schema::Source& old_source, std::uint32_t number,
                            schema::Compatibility mode, Reply& reply) {
    MR_TRY(const Parsed old, schema::Schema::parse(old_source));
    std::size_t steps = 2 * old_source.text.size();
    for (const schema::Source::Import& import : old_source.imports) steps += 2 * import.text.size();
    const std::string version = "version " + std::to_string(number);
    for (const bool backward : {true, false}) {
        if (mode < schema::kFull && backward != (mode < schema::kForward)) continue;
        schema::Walk walk{schema::kSchemaStepsMax};
        MR_TRY(const auto conflicts, backward ? fresh.conflicts_with(*old, walk) : old->conflicts_with(fresh, walk));
        steps += schema::kSchemaStepsMax - walk.steps_left();
        for (const std::string& conflict : conflicts) {
            if (reply.reasons_size() == kReasonsMax) break;
            reply.add_reasons(
                (backward ? "the new schema cannot read " + version : version + " cannot read the new schema") + ": " +
                conflict);
        }
    }
    return steps;
}

// If the schema parses only as leniently as Confluent's registry once did, `flaw` says why. Its text then loses the
// repeated keys, which the JSON parsers of most clients refuse.
Result<Parsed> parse_given(Reply& given, std::optional<Error>& flaw) {
    schema::Source source = schema::source_in(given);
    source.lenient = false;
    Result<Parsed> strict = schema::Schema::parse(source);
    if (strict || source.format == schema::Format::kProtobuf) return strict;
    const auto json = schema::Json::parse(source.text, schema::Json::Syntax::kLastKeyWins);
    if (!json) return strict;
    given.mutable_schema()->set_text(json->dump());
    Result<Parsed> lenient = schema::Schema::parse(schema::source_in(given));
    if (!lenient) return strict;
    flaw = strict.error();
    return lenient;
}

Reply check_form(const Request& request) {
    const bool may_lack_subject = request.action() == Request::GET_COMPATIBILITY ||
                                  request.action() == Request::SET_COMPATIBILITY ||
                                  (request.action() >= Request::LIST_SUBJECTS && request.action() != Request::IMPORT);
    if (const auto legal = schema::check_subject(request.subject());
        !legal && !(may_lack_subject && request.subject().empty())) {
        return refusal(schema::kInvalidSubject, legal.error().detail());
    }
    if (request.number() < schema::kNewestVersion) return refusal(schema::kInvalidVersion, "versions count from 1");
    if (request.action() == Request::IMPORT && (request.id() == 0 || request.id() > kIdMax))
        return refusal(schema::kInvalidSchema, "an id is a number from 1 to " + with_commas(kIdMax));
    if (request.ids_size() > kIdsMax)
        return refusal(schema::kNotPermitted, "a request has at most " + counted(kIdsMax, "id"));
    const SchemaRecord& given = request.schema();
    if (given.format() > static_cast<std::uint32_t>(schema::Format::kJson)) {
        return refusal(schema::kInvalidSchema, "this server does not know the schema's type");
    }
    if (given.text().size() > schema::kSchemaBytesMax || given.references().size() > int{schema::kImportsMax}) {
        return refusal(schema::kInvalidSchema, "a schema has at most " + with_commas(schema::kSchemaBytesMax) +
                                                   " bytes without its layout, and " +
                                                   counted(schema::kImportsMax, "reference"));
    }
    for (const SchemaRecord::Reference& reference : given.references()) {
        const bool is_named = !reference.name().empty() && reference.name().size() <= schema::kTypeNameBytesMax &&
                              reference.name().find('\n') == std::string::npos;
        if (is_named && schema::check_subject(reference.subject())) continue;
        return refusal(schema::kInvalidSchema, "a reference needs a subject, and a name of at most 256 bytes");
    }
    return {};
}

// Confluent's registry takes ":.NAME:" at the start of a subject for a context.
bool names_context(std::string_view subject) { return subject.starts_with(":.") || subject.starts_with(":*:"); }

}  // namespace

struct Registry::Snapshot {
    Index index;
    std::optional<metadata::Stat> stat;  // empty if the scope has no index yet
};

// Answers a request from one state of the index.
class Registry::Attempt {
public:
    Attempt(Registry& registry, const Request& request) : registry_{registry}, request_{request} {}

    // kVersionMismatch: the index has changed meanwhile.
    Task<Result<Reply>> run() {
        MR_CO_TRY_VOID(co_await load_index());
        const Request::Action action = request_.action();
        // Subjects that got such a name from an earlier version stay in use.
        if (names_context(request_.subject()) && find_subject(index(), request_.subject()) == nullptr) {
            co_return refusal(schema::kInvalidSubject,
                              schema::shown(request_.subject()) +
                                  " names a context, but this registry has none. Use a scope for each context");
        }
        if (action == Request::GET_SCHEMAS) co_return co_await several_schemas();
        // A writer that registers a known schema gets its id in every mode.
        if (&proto::call_for(request_) == &proto::kChangeSchemasMethod && action != Request::REGISTER) {
            if (Reply refused = check_mode(index(), request_); refused.refusal() != 0) co_return refused;
        }
        if (action == Request::SET_MODE) co_return co_await change_mode();
        if (action == Request::REGISTER || action == Request::LOOK_UP || action == Request::CHECK ||
            action == Request::IMPORT) {
            Result<Reply> reply = co_await judge();
            const bool is_bad =
                !reply && (reply.error().is(ErrorCode::kInvalidArgument) || reply.error().is(ErrorCode::kTooLarge));
            if (is_bad) co_return refusal(schema::kInvalidSchema, reply.error().detail());
            if (reply) reply->mutable_remarks()->Add(remarks_.begin(), remarks_.end());
            co_return reply;
        }
        if (action == Request::DELETE || action == Request::SET_COMPATIBILITY) {
            co_return co_await commit([this, action](Index& changed) {
                return action == Request::DELETE ? delete_versions(changed, request_, unused_)
                                                 : set_compatibility(changed, request_);
            });
        }
        Reply reply = co_await run_blocking(pool(), [this] { return read_index(index(), request_); });
        if (action == Request::GET_COMPATIBILITY) reply.set_mode(mode_of(index(), request_.subject()));
        if (action == Request::GET_VERSION || action == Request::GET_SCHEMA)
            co_return co_await with_schema(std::move(reply));
        co_return reply;
    }

private:
    const Index& index() const { return snapshot_->index; }
    BlockingPool& pool() const { return registry_.runtime_.blocking; }
    metadata::SettledStore& nodes() const { return registry_.nodes_; }

    // An import can give the id of a deleted schema to another one.
    std::tuple<std::uint64_t, std::uint32_t, std::string> key_of(std::uint32_t id) const {
        const Index::Entry* const entry = find_entry(index(), id);
        return {nonce_, id, entry != nullptr ? entry->digest() : ""};
    }

    Task<Result<Reply>> change_mode() {
        co_return co_await commit([this](Index& changed) { return set_mode(changed, request_); });
    }

    Task<Result<void>> load_index() {
        const std::string path = store::scope_path(request_.scope()).node;
        const Result<metadata::Node> scope = co_await nodes().get(path, metadata::Freshness::kLatest);
        if (!scope && !scope.error().is(ErrorCode::kNotFound)) co_return scope.error();
        if (!scope || scope->stat.version != store::kLiveScope ||
            proto::is_after(scope->stat.created.number(), request_.ticket())) {
            co_return does_not_exist(Missing::Kind::kScope, "'" + request_.scope() + "'");
        }
        MR_CO_TRY(const auto record, store::parsed<records::ScopeRecord>(path, scope->value));
        nonce_ = record.nonce();
        path_ = index_path(request_.scope(), record.nonce());
        MR_CO_TRY(const auto stat, co_await nodes().stat(path_));
        const auto* const known = registry_.indexes_.find(path_);
        snapshot_ = known != nullptr && (*known)->stat == stat ? *known : std::make_shared<const Snapshot>();
        if (snapshot_->stat == stat) co_return ok();
        MR_CO_TRY(const metadata::Node node, co_await nodes().get(path_));
        MR_CO_TRY(Index parsed, co_await run_blocking(pool(), [&] { return store::parsed<Index>(path_, node.value); }));
        proto::drop_foreign_tickets(*parsed.mutable_tickets(), node.stat.changed.number());
        snapshot_ = std::make_shared<const Snapshot>(Snapshot{std::move(parsed), node.stat});
        registry_.indexes_.put(path_, snapshot_, node.value.size() + 1024);
        co_return ok();
    }

    Task<Result<SchemaRecord>> load_text(std::uint32_t id) {
        const std::string path = text_path(request_.scope(), id).node;
        const Result<metadata::Node> node = co_await nodes().get(path);
        if (node) co_return store::parsed<SchemaRecord>(path, node->value);
        if (!node.error().is(ErrorCode::kNotFound)) co_return node.error();
        MR_CO_TRY(const auto now, co_await nodes().stat(path_));
        if (now != snapshot_->stat) co_return Error{ErrorCode::kVersionMismatch, "the index has changed"};
        // A copy of the metadata can catch a deletion half-way.
        co_return Error{ErrorCode::kCorrupt,
                        "the text of the schema " + std::to_string(id) + " is lost; delete its versions"};
    }

    // Adds the record's references to the reply, each after its own. `ids` has those that were met, by name.
    Task<Result<void>> add_imports(const SchemaRecord& record, std::map<std::string, std::uint32_t>& ids,
                                   Reply& reply) {
        for (const SchemaRecord::Reference& reference : record.references()) {
            const auto [met, is_new] = ids.emplace(reference.name(), reference.id());
            if (met->second != reference.id()) {
                co_return schema::invalid("two different references have the name " + schema::shown(reference.name()));
            }
            if (!is_new) continue;
            if (ids.size() > schema::kImportsMax || reply.ByteSizeLong() > 2 * schema::kImportedBytesMax) {
                co_return schema::invalid("the schema refers to over 64 schemas or 1 MiB");
            }
            MR_CO_TRY(const SchemaRecord imported, co_await load_text(reference.id()));
            if (imported.format() != record.format()) {
                co_return schema::invalid("the reference " + schema::shown(reference.name()) + " is of another type");
            }
            MR_CO_TRY_VOID(co_await add_imports(imported, ids, reply));
            reply.add_import_names(reference.name());
            reply.add_import_texts(imported.text());
        }
        co_return ok();
    }

    // Adds the schema of the reply's first version.
    Task<Result<Reply>> with_schema(Reply reply) {
        if (reply.refusal() != 0) co_return reply;
        MR_CO_TRY(*reply.mutable_schema(), co_await load_text(reply.versions(0).id()));
        std::map<std::string, std::uint32_t> ids;
        MR_CO_TRY_VOID(co_await add_imports(reply.schema(), ids, reply));
        co_return reply;
    }

    Task<Result<Reply>> load_schema(std::uint32_t id) {
        Reply reply;
        reply.add_versions()->set_id(id);
        return with_schema(std::move(reply));
    }

    Task<Result<Reply>> several_schemas() {
        Reply reply;
        std::size_t bytes = 0;
        for (const std::uint32_t id : request_.ids()) {
            if (bytes > kPartsBytesMax) break;
            if (find_entry(index(), id) == nullptr) continue;
            MR_CO_TRY(Reply part, co_await load_schema(id));
            bytes += part.ByteSizeLong();
            *reply.add_parts() = std::move(part);
        }
        co_return reply;
    }

    // Copies only the fields that this version knows, and finds the ids of the references.
    Task<Result<Reply>> given_schema() {
        Reply given;
        SchemaRecord& record = *given.mutable_schema();
        record.set_format(request_.schema().format());
        // The JSON parsers of most clients refuse comments.
        const std::string_view text = without_byte_order_mark(request_.schema().text());
        const bool is_json = record.format() != static_cast<std::uint32_t>(schema::Format::kProtobuf);
        record.set_text(is_json ? schema::without_comments(text) : std::string{text});
        for (const SchemaRecord::Reference& one : request_.schema().references()) {
            const auto number = static_cast<std::int32_t>(one.number());
            const Reply found = select_versions(index(), one.subject(), number > 0 ? number : schema::kNewestVersion,
                                                number > 0 && request_.action() == Request::IMPORT);
            if (found.refusal() != 0) {
                co_return schema::invalid("the reference " + schema::shown(one.name()) + ": " + found.reasons(0));
            }
            SchemaRecord::Reference& reference = *record.add_references();
            reference.set_name(one.name());
            reference.set_subject(one.subject());
            reference.set_number(found.versions(0).number());
            reference.set_id(found.versions(0).id());
        }
        std::map<std::string, std::uint32_t> ids;
        MR_CO_TRY_VOID(co_await add_imports(record, ids, given));
        co_return given;
    }

    bool finds(const Meaning& stored, Meaning::Match match) const {
        const bool normalized =
            request_.normalize() == schema::kOn || normalize_of(index(), request_.subject()) == schema::kOn;
        return wanted_->finds(stored, normalized, match);
    }

    // Returns null if the text or an import is lost. An id can get another text after a permanent deletion, so this
    // always loads the text, and the cache saves only the parsing.
    Task<Result<KnownMeaning>> meaning_of(std::uint32_t id) {
        const Result<Reply> loaded = co_await load_schema(id);
        searched_bytes_ += kLoadBytes;
        if (!loaded && !loaded.error().is(ErrorCode::kCorrupt)) co_return loaded.error();
        if (!loaded) co_return KnownMeaning{};
        searched_bytes_ += loaded->ByteSizeLong() + kLoadBytes * static_cast<std::size_t>(loaded->import_texts_size());
        const KnownMeaning* const cached = registry_.meanings_.find(key_of(id));
        KnownMeaning known = cached != nullptr ? *cached : wanted_;
        known = co_await run_blocking(pool(), [&] {
            if (known->source == Meaning::digest_source(*loaded)) return known;
            const Result<Parsed> parsed = schema::Schema::parse(schema::source_in(*loaded));
            return std::make_shared<const Meaning>(Meaning::of(*loaded, parsed ? parsed->get() : nullptr));
        });
        registry_.meanings_.put(key_of(id), known);
        co_return known;
    }

    struct Search {
        std::uint32_t id = 0;  // 0 if no schema matched
        bool gave_up = false;  // the cache has grown, so a second search gets further
    };

    Task<Result<Search>> search(std::vector<std::uint32_t> ids, Meaning::Match match, std::size_t bytes_max) {
        searched_bytes_ = 0;
        Search outcome;
        for (const std::uint32_t id : ids) {
            const KnownMeaning* const cached = registry_.meanings_.find(key_of(id));
            if (cached != nullptr && !finds(**cached, match)) continue;
            if (cached == nullptr && searched_bytes_ > bytes_max) {
                outcome.gave_up = true;
                continue;
            }
            MR_CO_TRY(const KnownMeaning stored, co_await meaning_of(id));
            if (stored && finds(*stored, match)) co_return Search{id};
        }
        co_return outcome;
    }

    // Parses the request's schema, and chooses the entry for exactly this spelling.
    Task<Result<Parsed>> identify(Reply& given, Index::Entry& entry) {
        Index::Entry by_text;
        MR_CO_TRY(Parsed fresh, co_await run_blocking(pool(), [&] {
                      Result<Parsed> parsed = parse_given(given, flaw_);
                      if (!parsed) return parsed;
                      const std::string identity = (*parsed)->identity();
                      entry = entry_for(index(), given.schema(), identity);
                      by_text = entry_for(index(), given.schema(), identity + '\0' + given.schema().text());
                      wanted_ = std::make_shared<const Meaning>(Meaning::of(given, parsed->get()));
                      if (request_.action() != Request::LOOK_UP) remarks_ = (*parsed)->remarks();
                      return parsed;
                  }));
        if (has_issued(index(), by_text)) {
            entry = by_text;
        } else if (find_entry(index(), entry.id()) != nullptr) {
            // An identity hides the places of Protobuf's map entries, which shift the indexes in events.
            MR_CO_TRY(const KnownMeaning stored, co_await meaning_of(entry.id()));
            if (stored && !finds(*stored, Meaning::Match::kAlsoInlined)) entry = by_text;
        }
        co_return fresh;
    }

    // Returns the newest of the versions that have the request's schema, or null. A subject can have two spellings from
    // an earlier release, so the id of the request's own spelling comes first.
    Task<Result<const Reply::Version*>> find_version(const Reply& olds, std::uint32_t own_id) {
        std::vector<std::uint32_t> ids;
        for (const Reply::Version& old : olds.versions()) ids.push_back(old.id());
        std::ranges::reverse(ids);
        Search found{own_id};
        if (std::ranges::count(ids, own_id) == 0) {
            MR_CO_TRY(found, co_await search(ids, Meaning::Match::kAlsoInlined, kSubjectSearchBytesMax));
        }
        if (found.gave_up) co_return Error{ErrorCode::kUnavailable, "the registry still reads the subject; try again"};
        const Reply::Version* newest = nullptr;
        for (const Reply::Version& old : olds.versions()) newest = old.id() == found.id ? &old : newest;
        co_return newest;
    }

    Task<Result<Reply>> judge() {
        const Permits::Permit permit = co_await registry_.parsing_.take();
        MR_CO_TRY(Reply given, co_await given_schema());
        Index::Entry entry;
        MR_CO_TRY(const Parsed fresh, co_await identify(given, entry));
        if (request_.action() == Request::IMPORT) co_return co_await import(given.schema(), std::move(entry));
        const bool looks_up = request_.action() == Request::LOOK_UP;
        const std::int32_t number = request_.action() == Request::CHECK ? request_.number() : 0;
        Reply olds = select_versions(index(), request_.subject(), number, looks_up && request_.deleted());
        if (olds.refusal() != 0 && number > 0) olds.set_refusal(schema::kNoVersion);
        if (olds.refusal() != 0 && (looks_up || number > 0)) co_return olds;
        MR_CO_TRY(const Reply::Version* const old, co_await find_version(olds, entry.id()));
        if (old != nullptr) {
            if (request_.number() > 0 && static_cast<std::uint32_t>(request_.number()) != old->number()) {
                co_return schema::invalid("version " + std::to_string(old->number()) + " has this schema already");
            }
            Reply same;
            *same.add_versions() = *old;
            if (looks_up) co_return co_await with_schema(std::move(same));
            co_return same;
        }
        if (looks_up)
            co_return refusal(schema::kNoSchema, "the subject '" + request_.subject() + "' lacks this schema");
        if (Reply refused = check_mode(index(), request_);
            request_.action() == Request::REGISTER && refused.refusal() != 0)
            co_return refused;
        if (flaw_) MR_CO_TRY_VOID(co_await excuse_flaw(olds));

        MR_CO_TRY(Reply verdict, co_await compare_with(*fresh, olds));
        if (request_.action() == Request::CHECK) co_return verdict;
        if (!verdict.reasons().empty()) {
            verdict.set_refusal(schema::kIncompatible);
            co_return verdict;
        }
        co_return co_await add(given.schema(), std::move(entry));
    }

    // A subject that came with a flaw may keep it, because mending a name would break its compatibility.
    Task<Result<void>> excuse_flaw(const Reply& olds) {
        if (olds.versions().empty()) co_return *flaw_;
        MR_CO_TRY(Reply newest, co_await load_schema(olds.versions().rbegin()->id()));
        std::optional<Error> old_flaw;
        (void)co_await run_blocking(pool(), [&] { return parse_given(newest, old_flaw); });
        co_return old_flaw ? ok() : *flaw_;
    }

    Task<Result<Reply>> import(const SchemaRecord& record, Index::Entry entry) {
        const std::uint32_t id = request_.id();
        if (find_entry(index(), id) != nullptr) {
            MR_CO_TRY(const KnownMeaning stored, co_await meaning_of(id));
            const bool is_same = stored ? finds(*stored, Meaning::Match::kSameReferences)
                                        : find_entry(index(), id)->digest() == entry.digest();
            if (!is_same) co_return id_clash(index(), request_);
        }
        // A mirror repeats its imports after each start.
        const Reply known = select_versions(index(), request_.subject(), request_.number(), true);
        if (request_.number() > 0 && known.refusal() == 0 && known.versions(0).id() == id &&
            known.versions(0).deleted() == request_.deleted())
            co_return known;
        entry.set_id(id);
        added_ = {id, store::stored(record)};
        co_return co_await commit([&](Index& changed) { return import_version(changed, request_, entry); });
    }

    Task<Result<Reply>> add(const SchemaRecord& record, Index::Entry entry) {
        // A spelling that has had an id gets it again, so that its events decode. If the search gives up, two spellings
        // get two ids, which does no harm.
        std::vector<std::uint32_t> ids;
        for (const Index::Entry& other : index().schemas()) {
            if (other.references().empty() == entry.references().empty()) ids.push_back(other.id());
        }
        if (has_issued(index(), entry)) ids.clear();
        MR_CO_TRY(const Search shared,
                  co_await search(std::move(ids), Meaning::Match::kSameReferences, kScopeSearchBytesMax));
        if (shared.id != 0) {
            entry = *find_entry(index(), shared.id);
        } else {
            added_ = {entry.id(), store::stored(record)};
        }
        MR_CO_TRY(Reply reply, co_await commit([&](Index& changed) { return add_version(changed, request_, entry); }));
        if (reply.refusal() == 0 && find_entry(index(), entry.id()) == nullptr)
            registry_.meanings_.put({nonce_, entry.id(), entry.digest()}, wanted_);
        co_return reply;
    }

    Task<Result<Reply>> compare_with(const schema::Schema& fresh, const Reply& olds) {
        const schema::Compatibility mode = compatibility_of(index(), request_.subject());
        const bool is_transitive = schema::compatibility_name(mode).ends_with("TRANSITIVE");
        Reply verdict;
        verdict.set_compatibility(mode);
        std::size_t steps = 0;
        for (auto old = olds.versions().rbegin(); mode != schema::kUnchecked && old != olds.versions().rend(); ++old) {
            if (steps > kCheckStepsMax) {
                co_return Error{
                    ErrorCode::kTooLarge,
                    "the comparison with all versions needs more work than the limits allow; delete old ones"};
            }
            MR_CO_TRY(const Reply loaded, co_await load_schema(old->id()));
            MR_CO_TRY(const std::size_t spent, co_await run_blocking(pool(), [&] {
                          return compare(fresh, schema::source_in(loaded), old->number(), mode, verdict);
                      }));
            steps += spent;
            if (!is_transitive || !verdict.reasons().empty()) break;
        }
        co_return verdict;
    }

    // A recovered registry can have a text without its entry, or the reverse. So this looks at the nodes themselves.
    Task<Result<void>> change_texts(std::vector<metadata::Operation>& operations) {
        for (const std::uint32_t id : unused_) {
            const std::string path = text_path(request_.scope(), id).node;
            MR_CO_TRY(const auto stat, co_await nodes().stat(path));
            if (stat) operations.emplace_back(metadata::Remove{path});
        }
        if (!added_) co_return ok();
        const store::BucketedPath path = text_path(request_.scope(), added_->first);
        MR_CO_TRY(const auto bucket, co_await nodes().stat(path.bucket));
        MR_CO_TRY(const auto text, co_await nodes().stat(path.node));
        if (!bucket) operations.emplace_back(metadata::Create{path.bucket, ""});
        if (!text) {
            operations.emplace_back(metadata::Create{path.node, added_->second});
        } else if (find_entry(index(), added_->first) == nullptr) {
            operations.emplace_back(metadata::Set{path.node, added_->second});
        }
        co_return ok();
    }

    Task<Result<Reply>> commit(std::function<Reply(Index&)> change) {
        MR_CO_TRY(const bool is_repeat, proto::is_repeat(index().tickets(), request_.ticket()));
        std::string value;
        const Reply reply = co_await run_blocking(pool(), [&] {
            Index changed = index();
            Reply outcome = change(changed);
            proto::note_ticket(*changed.mutable_tickets(), request_.ticket());
            value = store::stored(std::move(changed));
            return outcome;
        });
        if (reply.refusal() != 0) co_return reply;
        // If a repeat could delete or add a version again, its reply would name another one than the first did.
        if (is_repeat && !reply.versions().empty()) co_return proto::outdated_ticket(Fate::kUnknown);
        if (is_repeat || request_.dry_run()) co_return reply;
        std::vector<metadata::Operation> operations{
            metadata::Check{store::scope_path(request_.scope()).node, store::kLiveScope}};
        if (snapshot_->stat) {
            operations.emplace_back(metadata::Set{path_, std::move(value), snapshot_->stat->version});
        } else {
            operations.emplace_back(metadata::Create{path_, std::move(value)});
        }
        MR_CO_TRY_VOID(co_await change_texts(operations));
        const bool deletes = request_.action() == Request::DELETE;
        const auto done =
            co_await nodes().multi(std::move(operations), deletes ? Purpose::kMakesRoom : Purpose::kOrdinary);
        if (!done)
            co_return lost_race(done.error()) ? Error{ErrorCode::kVersionMismatch, "the index has changed"}
                                              : done.error();
        MR_LOG_INFO("schemas changed", {"scope", request_.scope()}, {"subject", request_.subject()},
                    {"action", Request::Action_Name(request_.action())});
        co_return reply;
    }

    Registry& registry_;
    const Request& request_;
    std::uint64_t nonce_ = 0;    // of the scope
    std::string path_;           // of the index
    KnownMeaning wanted_;        // of the request's schema
    std::optional<Error> flaw_;  // why the request's schema parses only leniently
    std::vector<std::string> remarks_;
    std::size_t searched_bytes_ = 0;
    std::shared_ptr<const Snapshot> snapshot_;
    std::optional<std::pair<std::uint32_t, std::string>> added_;  // an id and its stored text
    std::vector<std::uint32_t> unused_;
};

Task<Result<std::string>> Registry::call(const proto::SchemaCall& method, rpc::Request given) {
    MR_CO_TRY(Request request, proto::parse_request(method, std::exchange(given, {})));
    if (!Request::Action_IsValid(request.action()) || &proto::call_for(request) != &method)
        co_return schema::invalid("the request is not one for " + method.path());
    MR_CO_TRY_VOID(check_internal_name("scope", request.scope()));
    if (const Reply refused = check_form(request); refused.refusal() != 0) co_return refused.SerializeAsString();
    request.DiscardUnknownFields();
    const Error busy{ErrorCode::kUnavailable, "the schema registry is busy; try again"};
    if (calls_ == kCallsMax) co_return busy;

    ++calls_;
    Result<Reply> reply = busy;
    {
        // The changes of one controller take turns, so that they lose races only to other controllers.
        std::optional<Permits::Permit> turn;
        if (&method == &proto::kChangeSchemasMethod) turn.emplace(co_await changing_.take());
        for (int attempts = 0; attempts < kAttemptsMax; ++attempts) {
            Attempt attempt{*this, request};
            reply = co_await attempt.run();
            if (reply || !reply.error().is(ErrorCode::kVersionMismatch)) break;
            reply = busy;
        }
    }
    --calls_;
    if (!reply) co_return std::move(reply).error();
    co_return reply->SerializeAsString();
}

}  // namespace millrace::controller::schemas
