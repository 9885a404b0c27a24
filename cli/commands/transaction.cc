// SPDX-License-Identifier: Apache-2.0
//
// millrace transaction list|status|abort
#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/commands/kafka_group.h"
#include "cli/controller_call.h"
#include "cli/render/kafka_group_description.h"
#include "cli/render/text_table.h"
#include "common/base/text.h"
#include "proto/controller/controller.pb.h"
#include "server/frontend/json_text.h"
#include "server/frontend/kafka_groups.h"

namespace millrace::cli {
namespace {

struct TransactionArguments {
    std::string stream;
    std::string id;
    bool is_kafka = false;  // `stream` is then a scope
};

std::string transaction_word(TransactionStatus status) {
    constexpr std::array kWords{"open", "committing", "committed", "aborting", "aborted"};
    return kWords.at(static_cast<std::size_t>(status));
}

nlohmann::ordered_json transaction_json(TransactionId id, TransactionStatus status) {
    return {{"transaction", id.to_string()}, {"status", transaction_word(status)}};
}

int print_kafka_transactions(const CommandLine& line, const std::string& scope) {
    if (const auto legal = check_internal_name("scope", scope); !legal) return fail_usage(line, legal.error());
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::LIST_TRANSACTIONS);
    request.set_scope(scope);
    const auto list = call_kafka_groups(line, request);
    if (!list) return fail(line, list.error());
    auto json = nlohmann::ordered_json::array();
    std::vector<std::vector<std::string>> rows{
        {"TRANSACTIONAL ID", "STATUS", "SECONDS", "TIMEOUT", "USER", "PARTITIONS"}};
    for (const records::KafkaTransaction& one : list->transactions()) {
        json.push_back(server::kafka_transaction_as_json(one));
        constexpr int kShown = 4;
        const auto& all = one.partitions();
        std::string partitions =
            join(std::vector<std::string>{all.begin(), all.begin() + std::min(all.size(), kShown)}, ",");
        if (all.size() > kShown) partitions += ",...";
        rows.push_back({kafka_text(one.id()), server::kafka_transaction_status(one), kafka_number(one.age_ms() / 1000),
                        kafka_number(one.timeout_ms() / 1000), kafka_text(one.user()), kafka_text(partitions)});
    }
    if (!print_line(line, line.json() ? server::json_text({{"kafka_transactions", json}}) : format_table(rows)))
        return kFailed;
    if (list->troubles().empty()) return kDone;
    return fail(line, {ErrorCode::kUnavailable, "transactions may be missing: " + list->troubles(0)});
}

int abort_kafka_transaction(const CommandLine& line, const std::string& scope, const std::string& id) {
    if (const auto legal = check_internal_name("scope", scope); !legal) return fail_usage(line, legal.error());
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::ABORT_TRANSACTION);
    request.set_scope(scope);
    request.set_group(id);
    if (const auto reply = call_kafka_groups(line, request); !reply) return fail(line, reply.error());
    return report_done(line, line.json()
                                 ? server::json_text({{"scope", scope}, {"id", id}, {"status", "aborted"}})
                                 : "the transaction of " + kafka_text(id) + " is aborted, and its producer is fenced");
}

int list_transactions(const CommandLine& line, const TransactionArguments& arguments) {
    if (arguments.is_kafka) return print_kafka_transactions(line, arguments.stream);
    namespace api = io::pravega::controller::stream::api::grpc::v1;
    const auto name = parse_stream_name(line, arguments.stream);
    if (!name) return fail_usage(line, name.error());
    api::ListCompletedTxnRequest request;
    request.mutable_streaminfo()->set_scope(name->scope);
    request.mutable_streaminfo()->set_stream(name->stream);
    const auto reply = call_controller(line, proto::kListCompletedTransactionsMethod, request, "transactions");
    if (!reply) return fail(line, reply.error());

    auto listed = nlohmann::ordered_json::array();
    std::vector<std::vector<std::string>> rows{{"TRANSACTION", "STATUS"}};
    for (const api::TxnResponse& ended : reply->response()) {
        const TransactionId id{ended.txnid().highbits(), ended.txnid().lowbits()};
        const auto status =
            ended.status() == api::TxnResponse::COMMITTED ? TransactionStatus::kCommitted : TransactionStatus::kAborted;
        listed.push_back(transaction_json(id, status));
        rows.push_back({id.to_string(), transaction_word(status)});
    }
    return print_line(line, line.json() ? server::json_text({{"transactions", listed}}) : format_table(rows)) ? kDone
                                                                                                              : kFailed;
}

int with_transaction(const CommandLine& line, const TransactionArguments& arguments,
                     const std::function<int(TransactionalWriter&, TransactionId)>& act) {
    const auto name = parse_stream_name(line, arguments.stream);
    if (!name) return fail_usage(line, name.error());
    const auto id = TransactionId::parse(arguments.id);
    if (!id) return fail_usage(line, id.error());
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    // Use the shortest lease, which every server accepts.
    const auto writer = (*client)->create_transactional_writer(*name, {.lease = std::chrono::seconds{10}});
    return writer ? act(**writer, *id) : fail(line, writer.error());
}

int show_transaction(const CommandLine& line, const TransactionArguments& arguments) {
    return with_transaction(line, arguments, [&](TransactionalWriter& writer, TransactionId id) {
        const auto status = writer.status(id);
        if (!status) return fail(line, status.error());
        return print_line(line,
                          line.json() ? server::json_text(transaction_json(id, *status)) : transaction_word(*status))
                   ? kDone
                   : kFailed;
    });
}

int abort_transaction(const CommandLine& line, const TransactionArguments& arguments) {
    if (arguments.is_kafka) return abort_kafka_transaction(line, arguments.stream, arguments.id);
    return with_transaction(line, arguments, [&](TransactionalWriter& writer, TransactionId id) {
        const auto transaction = writer.resume(id);
        if (!transaction) return fail(line, transaction.error());
        if (const auto aborted = (*transaction)->abort(); !aborted) return fail(line, aborted.error());
        return report_done(line, line.json() ? server::json_text(transaction_json(id, TransactionStatus::kAborted))
                                             : "transaction " + id.to_string() + " aborted");
    });
}

}  // namespace

void add_transaction_commands(CLI::App& root, CommandLine& line) {
    CLI::App* transaction = root.add_subcommand("transaction", "List, check and abort the transactions of a stream");
    transaction->require_subcommand(1);
    const auto arguments = std::make_shared<TransactionArguments>();
    const auto add = [&](const std::string& name, const char* about, auto* act) {
        CLI::App* command = transaction->add_subcommand(name, about);
        command->add_option("SCOPE/STREAM", arguments->stream, "The stream")->required();
        std::string example = "Examples:\n  millrace transaction " + name + " logs/dpkg";
        if (name != "list") {
            command->add_option("ID", arguments->id, "The transaction's id")->required();
            example += " 00000000-0000-0000-0000-00000000002a";
        }
        if (name != "status") {
            const bool lists = name == "list";
            command->add_flag(
                "--kafka", arguments->is_kafka,
                lists ? "List Kafka's open transactions; name a scope instead of a stream"
                      : "Abort Kafka's transaction, and fence its producer; name a scope and a transactional.id");
            example += "\n  millrace transaction " + name + " --kafka kafka" + (lists ? "" : " billing-1");
        }
        add_client_options(*command, line);
        command->footer(example);
        command->callback(
            [&line, arguments, act] { line.action = [&line, arguments, act] { return act(line, *arguments); }; });
    };
    add("list", "List the most recently finished transactions", list_transactions);
    add("status", "Print a transaction's status: open, committing, committed, aborting or aborted", show_transaction);
    add("abort", "Abort a transaction and discard its events; fails if it is committed", abort_transaction);
}

}  // namespace millrace::cli
