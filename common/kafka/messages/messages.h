// SPDX-License-Identifier: Apache-2.0
//
// All messages of Kafka's protocol. A file that needs few of them compiles faster with only their header.
#pragma once

#include "common/kafka/messages/access.h"
#include "common/kafka/messages/cluster.h"
#include "common/kafka/messages/group_heartbeats.h"
#include "common/kafka/messages/groups.h"
#include "common/kafka/messages/offsets.h"
#include "common/kafka/messages/records.h"
#include "common/kafka/messages/replicas.h"
#include "common/kafka/messages/share_offsets.h"
#include "common/kafka/messages/share_records.h"
#include "common/kafka/messages/topics.h"
#include "common/kafka/messages/transactions.h"
