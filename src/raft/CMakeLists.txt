kvd_module(raft
  SOURCES
    conf_change.cc
    early_election.cc
    election.cc
    membership.cc
    memory_log.cc
    progress.cc
    propose.cc
    quorum.cc
    raft_core.cc
    raft_log.cc
    read_index.cc
    ready.cc
    reconfigure.cc
    replication.cc
    snapshot.cc
    suspicion.cc
    trace.cc
    transfer.cc
  DEPS kvd_base absl::status absl::statusor absl::span)
# Programs that read a data directory link these without the core.
set_source_files_properties(conf_change.cc membership.cc memory_log.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
