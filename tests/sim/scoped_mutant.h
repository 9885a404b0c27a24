// SPDX-License-Identifier: Apache-2.0
//
// Plants one mistake (common/runtime/mutant.h) in all code that runs on this thread, until the scope ends. The test
// fails if no MR_MUTANT with this name ran in the meantime, so a misspelt name cannot go unnoticed.
//
//     const sim::ScopedMutant mutant{"journal.skip_directory_sync"};
//     EXPECT_NE(JournalWorkload{seed}.run(), "");
#pragma once

#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::sim {

class ScopedMutant {
public:
    explicit ScopedMutant(std::string name) : name_{std::move(name)} {
        EXPECT_TRUE(planted_mutant == nullptr) << "cannot plant " << name_ << ": another mistake is already planted";
        planted_mutant = &mutant_;
    }
    ScopedMutant(const ScopedMutant&) = delete;
    ScopedMutant& operator=(const ScopedMutant&) = delete;
    ~ScopedMutant() {
        planted_mutant = nullptr;
        EXPECT_TRUE(mutant_.reached) << "the test reached no MR_MUTANT named " << name_ << ". Check the spelling";
    }

private:
    const std::string name_;
    mutable Mutant mutant_{name_};  // MR_MUTANT updates it, even if this object is const
};

}  // namespace millrace::sim
