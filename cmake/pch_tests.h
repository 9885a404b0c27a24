// SPDX-License-Identifier: Apache-2.0
//
// Precompiled for test programs; see pch.h.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cmake/pch.h"
#include "common/sim/world.h"
