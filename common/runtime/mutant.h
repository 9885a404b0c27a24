// SPDX-License-Identifier: Apache-2.0
//
// Planted mistakes. A simulation test breaks one rule at a time, to prove that its checks notice the broken rule.
//
//     if (!MR_MUTANT("bookie.fence_in_memory_only")) co_await store_state(ledger);
//
// MR_MUTANT is false unless a sim::ScopedMutant (tests/sim/scoped_mutant.h) on the same thread names the mistake.
// Outside such a test it only tests a thread-local pointer. Names are literals of the form "<room>.<mistake>", and
// several places may share one. docs/internals/simulation.md lists them.
// Thread rule: any thread; each thread has its own planted mistake.
#pragma once

#include <string_view>

namespace millrace {

struct Mutant {
    std::string_view name;
    bool reached = false;  // whether an MR_MUTANT with this name was evaluated

    bool matches(std::string_view site) {
        if (site != name) return false;
        reached = true;
        return true;
    }
};

// Only sim::ScopedMutant sets this.
inline constinit thread_local Mutant* planted_mutant = nullptr;

}  // namespace millrace

#define MR_MUTANT(name) (::millrace::planted_mutant != nullptr && ::millrace::planted_mutant->matches("" name))
