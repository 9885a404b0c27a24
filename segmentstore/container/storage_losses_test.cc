// SPDX-License-Identifier: Apache-2.0
//
// Tests a container whose long-term storage loses objects, or holds objects that the container does not know.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "segmentstore/container/testing/compaction_checks.h"
#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "segmentstore/tiering/history.h"
#include "segmentstore/tiering/object_writer.h"
#include "segmentstore/tiering/snapshot_row.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::container {
namespace {

using storage::ObjectName;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Can show an old listing.
class LaggingStorage final : public storage::ObjectStorage {
public:
    explicit LaggingStorage(storage::ObjectStorage& real) : real_{real} {}

    Task<Result<std::vector<ObjectName>>> list(ContainerId id) override {
        if (listing) co_return *listing;
        co_return co_await real_.list(id);
    }
    Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) override {
        return real_.read(name, offset, length);
    }
    Task<Result<std::unique_ptr<storage::ObjectWriter>>> create(ObjectName name, storage::Claim claim) override {
        return real_.create(name, claim);
    }
    Task<Result<std::uint64_t>> size(ObjectName name) override { return real_.size(name); }
    Task<Result<void>> remove(ObjectName name) override { return real_.remove(name); }

    std::optional<std::vector<ObjectName>> listing;

private:
    storage::ObjectStorage& real_;
};

class StorageLosses : public ContainerTest {
protected:
    void SetUp() override {
        options.storage = &lagging;
        options.tiering.fan_in = 4;
        options.tiering.large_run_bytes = 1;  // nothing is joined, so the objects go into indexes
        options.tiering.past_bytes = 1 << 20;
        ASSERT_TRUE(open().ok());
        ASSERT_TRUE(crash().ok());  // leaves the names of epoch 1 free for stray objects
    }
    void TearDown() override {
        if (container) EXPECT_EQ(check_references(*container), "");
        ContainerTest::TearDown();
    }
    void restart() {
        ASSERT_TRUE(commits(container->admitted()));
        const Result<void> opened = crash();
        ASSERT_TRUE(opened.ok()) << opened.error().to_string();
    }
    void write(const std::string& name, const std::string& data) {
        if (!container->find(name)) ASSERT_EQ(container->create(name, {}).status, Status::kOk);
        SetupOutcome setup = container->setup_append(name, writer_id(1));
        ASSERT_EQ(append(setup.handle, ++events, data).status, Status::kOk);
        container->release(setup.handle);
        written[name] += data;
    }
    void merge(const std::string& target, const std::string& source) {
        ASSERT_EQ(container->merge(target, source).status, Status::kOk);
        written[target] += written.extract(source).mapped();
    }
    void remove(const std::string& name) {
        ASSERT_EQ(container->remove(name).status, Status::kOk);
        ASSERT_TRUE(commits(container->admitted()));
        written.erase(name);
    }
    bool completes(const Ticket& ticket) {
        return world.run_until([&] { return container->missing(ticket).empty(); }, 10min);
    }
    void flush() {
        ASSERT_TRUE(commits(container->admitted()));
        ASSERT_TRUE(completes(container->flush()));
        world.run_for(1s);
    }
    void fill(int windows, const std::vector<std::string>& names = {kName}) {
        for (int window = 0; window < windows; ++window) {
            for (const std::string& name : names) write(name, name + " " + std::to_string(1000 + events));
            flush();
        }
    }
    void expect_all_events() {
        restart();
        for (const auto& [name, data] : written) EXPECT_EQ(read_all(0, name), data) << name;
    }
    tiering::StorageFindings check() {
        return world.run([&] { return container->check_storage(); }).value();
    }
    // Repeats the check as a flush does.
    tiering::StorageFindings settled_check() {
        for (int round = 0; round < 10 && check().is_mending; ++round) world.run_for(2s);
        return check();
    }
    Result<void> remove_unknown(std::vector<ObjectName> confirmed) {
        return world.run([&] { return container->remove_unknown(confirmed); });
    }
    ObjectName name_of(ObjectId id) const { return tiering::object_name(container->id(), id); }
    // The objects in use with this role and level, also those inside indexes.
    std::vector<ObjectName> all_with(ObjectTable::Role role, int level = 0) const {
        std::vector<ObjectName> names;
        for (const auto& [id, object] : known_objects(*container, storage.objects())) {
            if (object.in_use() && object.role == role && object.level == level) names.push_back(name_of(id));
        }
        return names;
    }
    ObjectName index(int level = 0) const { return all_with(ObjectTable::Role::kIndex, level).at(0); }
    std::vector<ObjectName> members_of(ObjectName name) {
        const auto listed = world.run([&] { return tiering::read_index(storage, name); });
        std::vector<ObjectName> names;
        for (const ObjectTable::Object& member : listed.value().members) names.push_back(name_of(member.id));
        return names;
    }
    Bytes lose(ObjectName name) {
        const Bytes bytes = storage.objects().at(name);
        EXPECT_TRUE(world.run([&] { return storage.remove(name); }).ok());
        return bytes;
    }
    bool storage_has(std::string_view text) const {
        return std::ranges::any_of(storage.objects(), [text](const auto& one) {
            return as_text(one.second.view()).find(text) != std::string_view::npos;
        });
    }
    ObjectName put_stray(ObjectId id) {
        storage.put(name_of(id), Bytes::copy_of("a stray"));
        return name_of(id);
    }
    // Stores an object with the segments and offsets of `model` and with other bytes, as a lost history leaves one.
    ObjectName put_stale_twin(ObjectName model, ObjectId id) {
        const Result<void> stored = world.run([&]() -> Task<Result<void>> {
            MR_CO_TRY(const tiering::ObjectFooter footer, co_await tiering::read_footer(storage, model));
            MR_CO_TRY(const auto writer, co_await tiering::DataObjectWriter::create(storage, name_of(id)));
            for (const tiering::StoredExtent& extent : footer.extents) {
                writer->collect(extent.segment, footer.segments.front().name, extent.offset,
                                Bytes::copy_of(std::string(extent.length, '!')));
            }
            MR_CO_TRY_VOID(co_await writer->finish());
            co_return ok();
        });
        EXPECT_TRUE(stored.ok());
        return name_of(id);
    }
    static std::string transaction(int number) {
        return std::string{kName} + "#transaction." + std::string(28, '0') + std::to_string(1000 + number);
    }

    storage::FakeStorage storage;
    LaggingStorage lagging{storage};
    std::map<std::string, std::string> written;
    std::int64_t events = 0;
};

// Each of these runs twice: with the parameter set, a planted mistake must change the result.
class StorageMistakes : public StorageLosses, public ::testing::WithParamInterface<bool> {
protected:
    void plant(const char* mistake) {
        if (GetParam()) mutant.emplace(mistake);
    }
    std::optional<sim::ScopedMutant> mutant;
};
INSTANTIATE_TEST_SUITE_P(Planted, StorageMistakes, ::testing::Bool());

TEST_P(StorageMistakes, AStorageThatGoesBackIsNoticedAndGetsANewSnapshot) {
    plant("storage.check_from_memory");
    fill(1);
    const StoredObjects replica = storage.objects();
    fill(1);
    restart();  // or else the cache would mend the object
    const ObjectName newest = all_with(ObjectTable::Role::kData).back();
    const Bytes bytes = storage.objects().at(newest);
    for (const auto& [name, contents] : StoredObjects{storage.objects()}) lose(name);
    for (const auto& [name, contents] : replica) storage.put(name, contents);

    EXPECT_EQ(settled_check().losses, GetParam() ? "" : "long-term storage has lost the object " + newest.to_string());
    storage.put(newest, bytes);
    EXPECT_EQ(check().losses, "");
    EXPECT_EQ(crash().ok(), !GetParam());
    if (!GetParam()) expect_all_events();
}

TEST_F(StorageLosses, AnOwnerReplacesASnapshotThatIsCutShortOrChanged) {
    fill(1);
    world.run_for(20min);
    for (const std::size_t kept : {std::size_t{10}, tiering::kObjectHeaderBytes + 10, std::size_t{1} << 20}) {
        const ObjectName name = name_of(*container->anchored_snapshot());
        std::string bytes{as_text(lose(name).view())};
        bytes[tiering::kObjectHeaderBytes + 20] ^= 1;
        storage.put(name, Bytes::copy_of(bytes.substr(0, kept)));
        world.run_for(61min);
        EXPECT_NE(name_of(*container->anchored_snapshot()), name) << kept;
    }
    expect_all_events();
}

TEST_F(StorageLosses, EitherObjectOfASnapshotIsEnoughAndTheOtherIsReplaced) {
    const auto anchor = [this] { return decode_anchor(log->anchor().view()).value(); };
    // The body is larger than the part that stays in memory for the copy.
    for (int number = 0; number < 1500; ++number) container->create(std::string(700, 'n') + std::to_string(number), {});
    fill(2);
    ASSERT_GT(anchor().body_bytes, 1u << 20);
    for (const std::size_t which : {0u, 1u}) {
        for (const std::size_t flipped : {std::size_t{0}, std::size_t{8}, std::size_t{500}}) {
            const ObjectName name = name_of(anchor().objects().at(which));
            std::string bytes{as_text(lose(name).view())};
            bytes[flipped] ^= 64;
            if (flipped > 0) storage.put(name, Bytes::copy_of(bytes));
            expect_all_events();
            world.run_for(which == 0 ? 1min : 20min);
            EXPECT_GT(name_of(anchor().copy), name);
            EXPECT_FALSE(storage.objects().contains(name));
        }
    }
    restart();
    ASSERT_TRUE(completes(container->erase_now()));
    EXPECT_THAT(check().unknown, IsEmpty());
    for (const ObjectId id : anchor().objects()) lose(name_of(id));
    EXPECT_THAT(crash().error().detail(), HasSubstr("; its copy, snapshot"));
}

TEST_F(StorageLosses, AnOwnerNamesALostMemberOfAnIndexUntilItReturnsOrIsDeleted) {
    fill(9);
    restart();  // or else the cache would mend the object
    const ObjectName member = members_of(index()).front();
    const Bytes bytes = lose(member);
    lose(name_of(*container->anchored_snapshot()));
    world.run_for(61min);
    EXPECT_EQ(container->storage_check().losses(), "long-term storage has lost the object " + member.to_string());
    storage.put(member, bytes);
    world.run_for(5s);
    EXPECT_EQ(container->storage_check().losses(), "");
    restart();
    lose(member);
    remove(kName);
    world.run_for(10min);
    EXPECT_EQ(check().losses, "");
}

TEST_F(StorageLosses, ALaggingListingRaisesNoAlarm) {
    fill(1);
    lagging.listing = world.run([&] { return storage.list(container->id()); }).value();
    fill(9);
    const tiering::StorageFindings found = check();
    EXPECT_EQ(found.losses, "");
    EXPECT_THAT(found.unknown, IsEmpty());
}

TEST_F(StorageLosses, AnObjectWhoseWriteWasDeniedIsNotUnknown) {
    storage.deny(1);
    write(kName, "event");
    ASSERT_TRUE(commits(container->admitted()));
    const Ticket ticket = container->flush();
    world.run_for(100ms);
    ASSERT_THAT(storage.objects(), ::testing::SizeIs(1));
    EXPECT_THAT(check().unknown, IsEmpty());
    EXPECT_TRUE(completes(ticket));
}

TEST_F(StorageLosses, OnlyConfirmedUnknownObjectsAreRemoved) {
    fill(9);
    std::vector<ObjectName> strays;
    for (std::uint64_t number = 1; number <= 10'000; ++number) strays.push_back(put_stray({OwnerEpoch{1}, number}));
    EXPECT_EQ(check().unknown, strays);
    EXPECT_THAT(container->storage_check().lasting_unknown(), IsEmpty());
    world.run_for(6min);
    EXPECT_EQ(container->storage_check().lasting_unknown(), strays);

    // This list also names every needed object.
    ASSERT_TRUE(remove_unknown(world.run([&] { return storage.list(container->id()); }).value()).ok());
    const ObjectName unconfirmed = put_stray({OwnerEpoch{1}, 20'000});
    ASSERT_TRUE(remove_unknown(strays).ok());
    EXPECT_EQ(check().unknown, std::vector{unconfirmed});
    expect_all_events();
}

TEST_P(StorageMistakes, NothingIsRemovedBesideTheObjectsOfANewerHistory) {
    plant("storage.remove_from_newer_history");
    fill(1);
    const std::vector strays{put_stray({OwnerEpoch{1}, 1}), put_stray({log->epoch(), 1000})};
    EXPECT_EQ(remove_unknown(strays).ok(), GetParam());
    EXPECT_EQ(check().unknown.size(), GetParam() ? 0u : 2u);
}

TEST_P(StorageMistakes, NothingIsRemovedWhileAnObjectIsLost) {
    plant("storage.remove_last_copy");
    fill(1);
    const ObjectName stray = put_stray({OwnerEpoch{1}, 1});
    lose(all_with(ObjectTable::Role::kData).front());
    EXPECT_EQ(remove_unknown({stray}).ok(), GetParam());
    EXPECT_EQ(storage.objects().contains(stray), !GetParam());
}

TEST_F(StorageLosses, NothingIsRemovedWhileAnObjectIsCutShort) {
    fill(9);
    const ObjectName stray = put_stray({OwnerEpoch{1}, 1});
    const ObjectName member = members_of(index()).front();
    const Bytes bytes = storage.objects().at(member);
    for (const std::size_t kept : {std::size_t{0}, bytes.size() - 1}) {
        lose(member);
        storage.put(member, bytes.slice(0, kept));
        const Result<void> removed = remove_unknown({stray});
        ASSERT_FALSE(removed.ok()) << kept;
        EXPECT_THAT(removed.error().detail(), HasSubstr(member.to_string() + " is damaged"));
        EXPECT_TRUE(storage.objects().contains(stray));
    }
}

TEST_P(StorageMistakes, ADeposedOwnerReportsNothing) {
    plant("storage.check_without_ownership");
    disk.exclusive = false;
    restart();
    fill(1);
    const ObjectName successors = put_stray({next(log->epoch()), 1});
    log->set_fenced(true);
    EXPECT_EQ(world.run([&] { return container->check_storage(); }).ok(), GetParam());
    EXPECT_FALSE(remove_unknown({successors}).ok());
    EXPECT_TRUE(storage.objects().contains(successors));
}

TEST_F(StorageLosses, EachIndexOfEachLevelIsRebuiltByItself) {
    options.tiering.fan_in = 2;
    restart();
    fill(30, {"a", "b"});
    remove("b");
    fill(40, {"a", "b"});  // the segment is made again, with the same offsets
    for (const int level : {2, 1, 0, 0, 1}) {
        const ObjectName lost = index(level);
        lose(lost);
        world.run_for(62min);
        const tiering::StorageFindings found = check();
        EXPECT_EQ(found.losses, "") << level;
        EXPECT_THAT(found.unknown, IsEmpty()) << level;
        expect_all_events();
    }
}

TEST_F(StorageLosses, SeveralLostIndexesAndADamagedOneAreRebuilt) {
    fill(20, {"a", "b"});
    const std::vector<ObjectName> indexes = all_with(ObjectTable::Role::kIndex);
    ASSERT_GE(indexes.size(), 3u);
    for (const ObjectName& name : indexes) {
        const Bytes bytes = lose(name);
        if (name == indexes.back()) storage.put(name, bytes.slice(0, bytes.size() - 30));
    }
    EXPECT_EQ(settled_check().losses, "");
    EXPECT_THAT(check().unknown, IsEmpty());
    expect_all_events();
}

TEST_F(StorageLosses, ARefusedIndexIsNoLossAndItsMembersAreNotUnknown) {
    fill(9);
    const std::vector<ObjectName> members = members_of(index());
    storage.fail_reads(index(), ErrorCode::kPermissionDenied);
    const tiering::StorageFindings found = check();
    EXPECT_EQ(found.losses, "");
    EXPECT_FALSE(found.is_mending);
    EXPECT_THAT(found.unknown, IsEmpty());
    EXPECT_THAT(container->scrubber().refusals(), HasSubstr(index().to_string()));
    EXPECT_TRUE(remove_unknown(members).ok());
    storage.allow_reads();
    world.run_for(11min);
    EXPECT_EQ(container->scrubber().refusals(), "");
    expect_all_events();
}

TEST_F(StorageLosses, RefusedSnapshotsAreReplacedBeforeAStartNeedsThem) {
    fill(1);
    for (const auto& [id, object] : container->objects().objects()) {
        if (object.snapshot)
            storage.fail_reads(tiering::object_name(container->id(), id), ErrorCode::kPermissionDenied);
    }
    world.run_for(70min);
    restart();
    expect_all_events();
}

TEST_F(StorageLosses, ADeletionFinishesBehindALostIndex) {
    // The first index has only dead members, and the second also has live pages.
    for (const std::string name : {"secret", "password"}) {
        fill(9, name == "secret" ? std::vector{name} : std::vector<std::string>{"kept", name});
        lose(index());
        remove(name);
        ASSERT_TRUE(commits(container->admitted()));
        EXPECT_TRUE(completes(container->erase_now()));
        EXPECT_FALSE(storage_has(name));
        expect_all_events();
    }
}

TEST_F(StorageLosses, AStrayKeepsTheDeletedMembersOfALostIndexForTheOperator) {
    fill(9);
    std::vector<ObjectName> unknown = members_of(index());
    unknown.insert(unknown.begin(), put_stale_twin(unknown.front(), {OwnerEpoch{1}, 1}));
    lose(index());
    remove(kName);
    ASSERT_TRUE(commits(container->admitted()));
    EXPECT_TRUE(completes(container->erase_now()));
    EXPECT_EQ(check().unknown, unknown);
}

TEST_P(StorageMistakes, AStaleObjectNeverTakesThePlaceOfALostMember) {
    plant("compaction.rebuild_without_checksum");
    fill(9);
    const ObjectName lost = index();
    const std::vector<ObjectName> members = members_of(lost);
    const ObjectName twin = put_stale_twin(members[1], {OwnerEpoch{1}, 1});
    const Bytes bytes = lose(members[1]);
    lose(lost);
    const tiering::StorageFindings found = settled_check();
    if (GetParam()) {
        restart();
        EXPECT_THAT(read_all(), HasSubstr("!!!"));
        return;
    }
    EXPECT_THAT(found.losses, HasSubstr(lost.to_string()));
    EXPECT_TRUE(found.hides_unknown);
    EXPECT_TRUE(remove_unknown(members).ok());
    EXPECT_TRUE(storage.objects().contains(members[0])) << "the members of a lost index are not unknown";

    storage.put(members[1], bytes);
    world.run_for(62min);
    EXPECT_EQ(check().unknown, std::vector{twin});
    expect_all_events();
}

// The parameter is the number of different sizes that the transactions have.
class MergedTransactions : public StorageLosses, public ::testing::WithParamInterface<int> {};
INSTANTIATE_TEST_SUITE_P(Sizes, MergedTransactions, ::testing::Values(1, 50));

// The footers name these extents by their transactions, which commit in varying order.
TEST_P(MergedTransactions, FindTheirPlacesInARebuiltIndex) {
    const int sizes = GetParam();
    for (int round = 0; round < 25; ++round) {
        if (round % 3 == 0) write(kName, "plain");
        if (round == 0) flush();
        for (const int number : {2 * round, 2 * round + 1})
            write(transaction(number), std::to_string(100 + number) + std::string(number * 7 % sizes, '.'));
        flush();
        if (round % 2 == 0) write(transaction(2 * round), "rest");
        const bool swaps = round % 8 == 5;
        merge(kName, transaction(2 * round + swaps));
        merge(kName, transaction(2 * round + !swaps));
        flush();
    }
    for (const ObjectName& name : all_with(ObjectTable::Role::kIndex)) {
        if (!storage.objects().contains(name)) continue;
        lose(name);
        ASSERT_EQ(settled_check().losses, "") << container->compaction_trouble();
    }
    EXPECT_FALSE(all_with(ObjectTable::Role::kIndex).empty());
    expect_all_events();
}

TEST_F(StorageLosses, AToolExpandsASnapshotWithLostIndexes) {
    fill(50, {"a", "b"});
    ASSERT_EQ(container->truncate("b", 3).status, Status::kOk);
    flush();
    std::vector<ObjectTable::Object> listed;
    for (const auto& [id, object] : container->objects().objects()) listed.push_back(object);
    const auto expand = [&](tiering::History& history) {
        history.rebuild_lost_indexes(listed);
        std::vector<SnapshotSegment> rows;
        for (const auto& segment : container->segments()) {
            rows.push_back(tiering::snapshot_row(*segment, container->committed()));
            EXPECT_TRUE(world.run([&] { return history.expand(rows.back()); }).ok());
        }
        const auto objects = world.run([&] { return history.objects(container->objects().objects()); });
        EXPECT_TRUE(history.check_whole().ok());
        return std::pair{rows, objects.value().size()};
    };
    tiering::History intact{storage, container->id()};
    const auto expected = expand(intact);
    const ObjectName low = all_with(ObjectTable::Role::kIndex).front();
    lose(index(1));
    lose(low);
    tiering::History damaged{storage, container->id()};
    EXPECT_TRUE(expand(damaged) == expected);
    EXPECT_EQ(damaged.rebuilt().size(), 2u);
}

class LosingStorage : public StorageLosses, public ::testing::WithParamInterface<std::uint64_t> {
protected:
    void work(std::uint64_t steps) {
        for (; steps > 0; --steps) {
            const std::string name(1, static_cast<char>('a' + random.between(0, 3)));
            if (written.contains(name) && random.one_in(15)) {
                remove(name);
            } else {
                write(name, std::to_string(events) + std::string(random.between(0, 300), '.'));
            }
            if (random.one_in(2)) flush();
            if (random.one_in(20)) world.run_for(20min);
        }
    }
    // A read may fail, but must not return other bytes.
    bool reads_everything() {
        bool is_whole = true;
        for (const auto& [name, data] : written) {
            for (std::size_t at = 0; at < data.size() && is_whole;) {
                const ReadOutcome outcome = read(static_cast<std::int64_t>(at), 1 << 20, name);
                is_whole = outcome.status == ReadStatus::kData;
                if (!is_whole) EXPECT_EQ(outcome.status, ReadStatus::kFailed) << name;
                EXPECT_EQ(as_text(outcome.data.view()), data.substr(at, outcome.data.size())) << name;
                at += outcome.data.size();
            }
        }
        return is_whole;
    }

    SeededRandom random{GetParam()};
};
INSTANTIATE_TEST_SUITE_P(Seeds, LosingStorage, sim::seeds(), sim::seed_name);

TEST_P(LosingStorage, NamesEachLossAndIsWholeOnceTheObjectsReturn) {
    options.tiering.fan_in = random.between(2, 5);
    options.tiering.large_run_bytes = random.one_in(2) ? 1 : 1 << 20;
    restart();
    for (int round = 0; round < 3 && !HasFailure(); ++round) {
        work(random.between(1, 40));
        const StoredObjects replica = storage.objects();
        work(random.between(1, 10));
        flush();
        const bool goes_back = random.one_in(3);
        const std::uint64_t loses_one_in = random.between(3, 30);
        StoredObjects lost;
        for (const auto& [name, bytes] : StoredObjects{storage.objects()}) {
            if (goes_back ? !replica.contains(name) : random.one_in(loses_one_in)) lost[name] = lose(name);
        }
        for (const auto& [name, bytes] : goes_back ? replica : StoredObjects{}) {
            if (!storage.objects().contains(name)) storage.put(name, bytes);
        }
        work(random.between(0, 10));
        flush();

        const std::string losses = settled_check().losses;
        restart();  // empties the cache
        EXPECT_TRUE(reads_everything() || !losses.empty());
        if (losses.empty()) continue;
        EXPECT_FALSE(lost.empty()) << losses;
        for (const auto& [name, bytes] : lost) storage.put(name, bytes);
        EXPECT_EQ(settled_check().losses, "");
        expect_all_events();
    }
}

}  // namespace
}  // namespace millrace::container
