kvd_test(server_disk_test
  SOURCES inspection_test.cc member_disk_test.cc
  DEPS kvd_server_disk kvd_wal)
kvd_test(server_disk_snapshot_crash_test
  SOURCES creation_crash_test.cc snapshot_crash_test.cc
  DEPS kvd_server_disk kvd_wal)
kvd_test(server_disk_etcd_directory_test
  SOURCES etcd_directory_test.cc
  DEPS kvd_server_disk kvd_server_requests kvd_storage_image kvd_wal kvd_proto)
kvd_test(server_disk_snapshot_files_test
  SOURCES snapshot_files_test.cc
  DEPS kvd_server_disk kvd_storage)
kvd_test(server_disk_snapshot_images_test
  SOURCES snapshot_images_test.cc
  DEPS kvd_server_disk kvd_storage)
kvd_test(server_disk_link_test
  SOURCES link_test.cc
  DEPS kvd_server_disk)
add_test(NAME server_disk_links_no_member
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check-link.sh $<TARGET_FILE:server_disk_link_test>)
set_tests_properties(server_disk_links_no_member PROPERTIES LABELS unit)
