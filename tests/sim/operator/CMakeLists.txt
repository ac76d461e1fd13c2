# Runs with an operator (operator_run.h). Unit tests link kvd_sim, and need none of this.
add_library(kvd_sim_operator STATIC
  address_network.cc
  backups.cc
  blocking_call.cc
  caretaker.cc
  clients.cc
  faults.cc
  fleet.cc
  ledger.cc
  machine.cc
  machine_disk.cc
  member_process.cc
  operator_run.cc
  peer_endpoint.cc
  read_replicas.cc
  start_environment.cc
  steps.cc
  tally.cc
  world.cc)
target_link_libraries(kvd_sim_operator PUBLIC kvd_sim
  PRIVATE kvd_warnings kvd_server_archive kvd_server_bootstrap kvd_server_member kvd_server_recovery kvd_server_start)
kvd_compile_together(kvd_sim_operator proto)
