kvd_test(server_watch_test
  SOURCES
    watch_fixture.cc
    watch_hub_test.cc
    watch_random_test.cc
    watch_regression_test.cc
    watch_threads_test.cc
    watch_wire_test.cc
    watcher_index_test.cc
  DEPS kvd_server_watch kvd_storage kvd_proto kvd_base
  LABELS unit threads)
