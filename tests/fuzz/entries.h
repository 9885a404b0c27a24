// SPDX-License-Identifier: Apache-2.0
//
// The fuzz targets, called entries. Each takes one input, and reports a bug only by aborting through a check or a
// sanitizer. fuzzer_main.cc turns each into a libFuzzer program; corpus_test.cc and disk_corpus_test.cc replay the
// corpus through them.
// Thread rule: one thread; no state is kept between inputs.
#pragma once

#include "common/base/bytes.h"

namespace millrace::fuzz {

// Input from a peer:

// Decodes a sequence of frames and encodes them again.
void frames(ByteView input);
// Feeds one connection's append frames to the assembler.
void appends(ByteView input);
// Feeds a segment's bytes to the event splitter, both whole and in pieces.
void events(ByteView input);

// A request to a bookie, or its response, and the entry in it.
void bookie_messages(ByteView input);
// The header with which each ledger of a log begins.
void ledger_header(ByteView input);
// What Millrace's bookie stores about a ledger.
void ledger_state(ByteView input);
// The data that other programs may write to BookKeeper's znodes: ledger metadata, a bookie's registration, the layout.
void bookkeeper_nodes(ByteView input);

// A request or a response of Kafka's protocol, or a consumer's data. What decodes must encode to the same message.
void kafka_messages(ByteView input);
// A batch of records, unchanged and with its length and checksum repaired. What passes is built again.
void kafka_batch(ByteView input);
// Expands the input with each of the decompressors, under two limits.
void kafka_compressions(ByteView input);
// The stored changes of a Kafka group, with their checksums repaired. A group then resumes from them.
void kafka_group_changes(ByteView input);

// A request to the controller: which call, and its message.
void controller_requests(ByteView input);

// Credentials, and the files that the server checks them against:

// The header `authorization`, and a peer's address.
void authorization_header(ByteView input);
// A delegation token, the claims of a signed one, and a key file.
void delegation_token(ByteView input);
// A bearer token on the first line, and then a file of public keys.
void bearer_token(ByteView input);
// The two messages of a SCRAM client, on two lines.
void scram_messages(ByteView input);
// Parses a users file, edits it, and seals it.
void users_file(ByteView input);
// Decodes a slot of the audit log.
void audit_slot(ByteView input);

// Limits for tenants:

// Parses a limits file.
void limits_file(ByteView input);
// Decodes a node's report of stored bytes, encodes it again, and shares it.
void usage_report(ByteView input);

// Schemas:

// Two schemas of one format, a value, and changes to its event. It parses, compares, encodes and decodes them.
void schemas(ByteView input);

// Input from a disk. Mutations almost never produce a valid checksum, so each entry runs its input twice: unchanged,
// and with checksums and lengths repaired. Accepted input is encoded and decoded again.

// Headers, batches and record bodies of journal files.
void journal_records(ByteView input);
// Recovers, opens and reads a journal directory, then does so again after a restart. The input only describes the
// files, because they are mostly zeros.
void journal_directory(ByteView input);
// One operation of a container.
void container_operation(ByteView input);
// Entries of a container's log, and a stream of operations cut into entries.
void container_entries(ByteView input);
// The frames of a topic's segment, and the parts of a snapshot that belong to topics.
void topic_frames(ByteView input);
// An object of long-term storage, its footer and all its extents, or its snapshot.
void object(ByteView input);
// A snapshot's body, its end, and the anchor that names it.
void snapshot(ByteView input);
// The files that identify a directory (store format, storage mark), and the names of objects and journal files.
void marks(ByteView input);
// Rows of the embedded metadata store, both individually and as a whole store.
void metadata_rows(ByteView input);
// A copy of a cluster's metadata, and a recovery from it.
void metadata_copy(ByteView input);
// Records of the controller: a stream's, and its history.
void controller_records(ByteView input);

}  // namespace millrace::fuzz
