// SPDX-License-Identifier: Apache-2.0
//
// A randomised model of the rules by which a ledger client keeps a log on Apache BookKeeper's bookies
// (docs/internals/decisions/ledger.md): one log, up to six bookies and twenty owners, ZooKeeper.
//
// Each seed is a random walk with faults. At the end the faults stop, a takeover must finish, and every committed entry
// must exist. Each rule can be broken by name, to prove that the model detects the violation.
//
//     millrace_ledger_model SEEDS [FIRST SEED] [WORD...]
//
// prints totals, or the first seed that breaks a promise. The same arguments give the same result everywhere. Words:
//
//     3/2            members of a ledger, and how many have to confirm an entry; 3/2 is the default
//     first-cluster  without BookKeeper's own tools
//     own-bookies, mixed-bookies
//                    some or all bookies are Millrace's own instead of Apache's
//     rollback, rollback-alive, wrong-listing
//                    faults that bookies cannot cope with
//     trace          prints events
//     MISTAKE        breaks a rule
//     mistakes       breaks each rule in turn, and fails if SEEDS runs do not detect it
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <memory>

#include "tests/model/ledger/world.h"

using namespace millrace::model;

namespace {

bool every_mistake = false;

bool understand(const char* word, World& world) {
    if (std::sscanf(word, "%d/%d", &rules.write_quorum, &rules.ack_quorum) == 2)
        return rules.ack_quorum >= 1 && rules.write_quorum >= rules.ack_quorum && rules.write_quorum <= kBookies;
    auto is = [&](const char* name) { return std::strcmp(word, name) == 0; };
    if (is("trace")) return world.traced = true;
    if (is("mistakes")) return every_mistake = true;
    if (is("first-cluster")) return rules.first_cluster = true;
    if (is("only-ownership")) return rules.only_ownership = true;
    if (is("own-bookies") || is("mixed-bookies")) {
        rules.bookies = is("own-bookies") ? Bookies::kOwn : Bookies::kMixed;
        return true;
    }
    constexpr const char* kHoles[] = {"", "rollback", "rollback-alive", "wrong-listing"};
    for (int i = 1; i < 4; i++)
        if (is(kHoles[i])) {
            rules.hole = static_cast<Hole>(i);
            return true;
        }
    for (int i = 0; i < static_cast<int>(Mistake::kMistakes); i++)
        if (is(kMistakes[i].name)) {
            const bool first_cluster = rules.first_cluster;
            rules = kMistakes[i];
            rules.first_cluster = first_cluster;
            rules.mistake = static_cast<Mistake>(i);
            return true;
        }
    return false;
}

// Returns true if no seed violates a guarantee.
bool run(World& world, std::uint64_t first, long seeds) {
    world.steps = world.entries = world.takeovers = 0;
    for (long i = 0; i < seeds; i++) {
        const std::uint64_t seed = first + static_cast<std::uint64_t>(i);
        world.run(seed);
        if (world.violation == nullptr) continue;
        if (rules.only_ownership && std::strstr(world.violation, "replaced owner") == nullptr) continue;
        std::printf("%-21s %d/%d VIOLATION seed=%llu after %ld seeds: %s\n", rules.name, rules.write_quorum,
                    rules.ack_quorum, static_cast<unsigned long long>(seed), i + 1, world.violation);
        return false;
    }
    std::printf("%-21s %d/%d clean: %ld seeds, %ld steps, %ld entries, %ld takeovers\n", rules.name, rules.write_quorum,
                rules.ack_quorum, seeds, world.steps, world.entries, world.takeovers);
    return true;
}

}  // namespace

int main(int count, char** arguments) {
    const auto world = std::make_unique<World>();
    const long seeds = count > 1 ? std::atol(arguments[1]) : 1000;
    const std::uint64_t first = count > 2 ? std::strtoull(arguments[2], nullptr, 10) : 1;
    bool understood = seeds >= 1 && first >= 1;
    for (int i = 3; i < count; i++) understood = understood && understand(arguments[i], *world);
    if (!understood) {
        std::fprintf(stderr,
                     "millrace_ledger_model SEEDS [FIRST SEED] [WORD...]\nWords: 3/2 first-cluster own-bookies "
                     "mixed-bookies only-ownership "
                     "rollback rollback-alive wrong-listing trace mistakes, or one mistake:\n");
        for (const Rules& one : kMistakes) std::fprintf(stderr, "  %s\n", one.name);
        return 2;
    }
    if (!every_mistake) return run(*world, first, seeds) ? 0 : 1;
    int missed = 0;
    for (int i = 1; i < static_cast<int>(Mistake::kMistakes); i++) {
        understand(kMistakes[i].name, *world);
        missed += run(*world, first, seeds) ? 1 : 0;
        std::fflush(stdout);
    }
    return missed == 0 ? 0 : 1;
}
