kvd_test(server_node_codec_test
  SOURCES codec_test.cc
  DEPS kvd_server_node kvd_net_peer kvd_proto)
kvd_test(server_node_cluster_test
  SOURCES node_cluster_test.cc
  DEPS kvd_sim
  LABELS unit sim)
kvd_test(server_node_availability_test
  SOURCES availability_test.cc
  DEPS kvd_sim
  LABELS unit sim)
kvd_test(server_node_handover_test
  SOURCES departure_test.cc handover_test.cc
  DEPS kvd_sim
  LABELS unit sim)
kvd_test(server_node_lost_leader_test
  SOURCES lost_leader_test.cc
  DEPS kvd_sim kvd_proto
  LABELS unit sim)
kvd_test(server_node_etcd_entries_test
  SOURCES etcd_entries_test.cc
  DEPS kvd_sim kvd_proto
  LABELS unit sim)
kvd_test(server_node_peer_requests_test
  SOURCES peer_requests_test.cc
  DEPS kvd_sim kvd_proto
  LABELS unit sim)
kvd_test(server_node_log_entries_test
  SOURCES log_entries_test.cc
  DEPS kvd_sim
  LABELS unit sim)
kvd_test(server_node_hash_queue_test
  SOURCES hash_queue_test.cc
  DEPS kvd_server_node)
kvd_test(server_node_lease_keeper_test
  SOURCES lease_keeper_test.cc
  DEPS kvd_server_node)
kvd_test(server_node_lease_time_test
  SOURCES lease_time_test.cc
  DEPS kvd_sim
  LABELS unit sim)
kvd_test(server_node_own_membership_test
  SOURCES own_membership_test.cc
  DEPS kvd_server_node)
kvd_test(server_node_space_guard_test
  SOURCES space_guard_test.cc
  DEPS kvd_server_node kvd_proto)
kvd_test(server_node_corruption_check_test
  SOURCES corruption_check_test.cc
  DEPS kvd_sim
  LABELS unit sim)
kvd_test(server_node_digest_check_test
  SOURCES digest_check_test.cc
  DEPS kvd_sim
  LABELS unit sim)
kvd_test(server_node_member_hash_test
  SOURCES member_hash_test.cc
  DEPS kvd_server_node)
kvd_test(server_node_history_keeper_test
  SOURCES epoch_keeper_test.cc
  DEPS kvd_sim kvd_proto
  LABELS unit sim)
kvd_test(server_node_self_repair_test
  SOURCES self_repair_test.cc
  DEPS kvd_sim
  LABELS unit sim)
kvd_test(server_node_files_test
  SOURCES file_scrub_test.cc v2_guard_test.cc
  DEPS kvd_server_node kvd_storage kvd_wal kvd_proto)
