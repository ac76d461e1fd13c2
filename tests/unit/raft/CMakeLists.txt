kvd_test(raft_test
  SOURCES
    chaos_test.cc
    cluster.cc
    core_test.cc
    early_election_test.cc
    log_test.cc
    membership_test.cc
    paper_test.cc
    quorum_test.cc
    read_index_test.cc
    replication_test.cc
    suspicion_test.cc
    transfer_test.cc
  DEPS kvd_raft)

kvd_test(raft_scenario_test
  SOURCES
    cluster.cc
    scenario_test.cc
  DEPS kvd_raft)
target_compile_definitions(raft_scenario_test PRIVATE KVD_SCENARIOS="${CMAKE_CURRENT_SOURCE_DIR}/scenarios")
