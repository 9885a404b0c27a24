# SPDX-License-Identifier: Apache-2.0
#
# ledger: the rules of the ledger client as a random walk (docs/internals/decisions/ledger.md), with a switch that breaks each of them.
# The model shares no code with the product, so no change of the product can fail it.
add_executable(millrace_ledger_model bookie.cc main.cc owner.cc takeover.cc tools.cc world.cc writer.cc zookeeper.cc)
target_link_libraries(millrace_ledger_model PRIVATE millrace_flags)

# Rules intact: (name, seeds, words).
foreach(run "3of2 10000 3/2" "first_cluster 10000 first-cluster" "2of2 2000 2/2" "3of3 2000 3/3" "4of3 2000 4/3" "5of3 2000 5/3"
            "rollback_ownership 2000 rollback only-ownership" "rollback_alive 2000 rollback-alive" "own_bookies 2000 own-bookies"
            "mixed_bookies 2000 mixed-bookies" "own_rollback 2000 own-bookies rollback" "own_listing 2000 own-bookies wrong-listing")
  separate_arguments(words UNIX_COMMAND "${run}")
  list(POP_FRONT words name seeds)
  millrace_check(model.ledger.${name} rotating 3 BUILDS millrace_ledger_model
    COMMAND $<TARGET_FILE:millrace_ledger_model> ${seeds} 1 ${words})
endforeach()

# Each broken rule must be noticed, and so must faults that bookies cannot cope with. scripts/seeds.sh tries the mistakes that take
# more than a few thousand seeds.
foreach(mistake old-acks-count shrink-to-one header-on-quorum one-header fence-before-epoch no-is-witness current-members
                coverage-low trust-lac window-ignored copy-not-awaited shown-early fenced-is-replaced switch-in-two-writes
                delete-first znode-after-add cas-blind unknown-is-failure unknown-is-success fate-by-sync id-reused znode-decides
                end-above-znode switch-counts-old switch-counts-new switch-early ack-out-of-order fence-passes-add ack-before-sync
                gc-by-absence ids-fall wrong-listing)
  millrace_check(model.ledger.broken.${mistake} rotating 1 BUILDS millrace_ledger_model
    COMMAND $<TARGET_FILE:millrace_ledger_model> 10000 1 ${mistake})
  set_tests_properties(model.ledger.broken.${mistake} PROPERTIES PASS_REGULAR_EXPRESSION "VIOLATION")
endforeach()
