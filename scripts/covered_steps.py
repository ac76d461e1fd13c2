"""The steps and long tests that a release leaves out to save time. Each names the one that covers it.

`make test-all` still runs them. Run one by its name when you change what only it tests, such as the Dockerfile.
"""

COVERED_BY = {
    # The same checks with fewer rounds or less data.
    "conformance_etcd_directory_long": "conformance_etcd_directory_short",
    "conformance_floods_long": "conformance_floods_short",
    "conformance_leader_priority_long": "conformance_leader_priority_short",
    "conformance_migrate_3.7": "conformance_migrate_short",
    "conformance_slow_transfers_long": "conformance_slow_transfers_short",
    "conformance_v2_data_long": "conformance_v2_data_takeover",
    "drill_health_long": "drill_health_short",
    "drill_io_errors_lasting": "drill_io_errors_known",
    "drill_io_errors_long": "drill_io_errors_short",
    "drill_mixed_calls_long": "drill_mixed_calls_short",
    "drill_self_repair_long": "drill_self_repair_short",
    "scale": "conformance_scale",
    "sim_stories_long": "stories",
    # The same procedure in another setting.
    "conformance_backup_s3": "conformance_backup_drill_long",
    "conformance_container_image_dockerfile": "conformance_container_image_dist",
    "conformance_debian_package_upgrade": "conformance_package_scripts",
    "conformance_kubeadm_migrate": "conformance_own_service_migrate",
    "conformance_kubeadm_recover": "conformance_meetings_kubeadm_power",
    "conformance_kubeadm_takeover": "conformance_own_service_takeover",
    "conformance_kubeadm_upgrade": "conformance_kubeadm_new",
    "conformance_library_install_cmake": "conformance_library_install_wheel",
    "conformance_library_install_git": "conformance_library_install_wheel",
    "conformance_list_storm_large": "conformance_memory_limit_long",
    "conformance_old_releases_3.5.16_migrate": "conformance_old_releases_3.5.6_migrate",
    "conformance_old_releases_3.5.16_takeover": "conformance_old_releases_3.5.6_takeover",
    "conformance_old_releases_3.5.21_migrate": "conformance_old_releases_3.5.6_migrate",
    "conformance_old_releases_3.5.21_takeover": "conformance_old_releases_3.5.6_takeover",
    "conformance_years_addresses": "conformance_years_five",
    "conformance_years_names": "conformance_years_five",
    "conformance_years_replaced": "conformance_years_five",
    "drill_healthy_elections": "seeds_sickness",
    "proof": "robustness",
    # The README shows none of their figures. The manual keeps the last ones, with the version that was measured.
    **{f"bench_{name}": "bench_kubernetes"
       for name in ("idle", "million", "distance", "lifecycle-growth", "hyperscale", "large", "read_replicas")},
    **{f"bench_{name}": "bench_interfaces" for name in ("footprint", "embedded")},
}
