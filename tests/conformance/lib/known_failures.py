"""The tests of lib/suites.py that pass on etcd and fail on kvd, with the reasons that docs/compatibility.md shows."""

# (suite, reason, tests)
KNOWN = [
    ("common", "The test reads the debugging output of Go's HTTP/2 server.", "TestAuthority"),
    ("e2e", "The test or `etcdutl` opens the bbolt file `member/snap/db`. kvd keeps its data in RocksDB; `kvutl` works on that.",
     """TestBreakConsistentIndexNewerThanSnapshot TestCompactHashCheckDetectCorruption
     TestCompactHashCheckDetectCorruptionWithFeatureGate TestCtlV3DefragOffline TestEtcdCorruptHash TestEtctlutlMigrate
     TestForceNewCluster_BackendConsistentIndexAheadOfWAL TestForceNewCluster_MemberCount TestHTTPLivezReadyzHandler
     TestPeriodicCheckDetectsCorruption"""),
    ("e2e", "kvd has no gRPC proxy. `etcd grpc-proxy` works in front of it.",
     "TestGrpcProxyAutoSync TestGrpcProxyTLSVersions"),
    ("e2e", "The test waits for a message at the start in etcd's own words.",
     """TestBootstrapDefragFlag TestEtcdDeprecatedFlags TestEtcdListenMetricsURLsWithMissingClientTLSInfo
     TestSnapshotCatchupEntriesFlag TestV2DeprecationEnforceDefaultValue"""),
    ("e2e", "kvd accepts `--v2-deprecation=not-yet`, so that command lines of etcd 3.5 work.", "TestV2DeprecationNotYet"),
    ("e2e", "The test interrupts a compaction of three revisions. kvd has finished it by then, because it compacts at least "
     "128 keys at a time.",
     "TestCompactHashCheckDetectCorruptionInterrupt TestCompactHashCheckDetectCorruptionInterruptWithFeatureGate"),
    ("e2e", "kvd has no metrics of Go's garbage collector, the v2 store and the gRPC proxy.", "TestNoMetricsMissing"),
    ("e2e", "Depends on timing. The test blocks only connections to a member. If the other members have no streams to it yet, "
     "it reaches the quorum over its own connections and stays healthy.", "TestHTTPHealthHandler"),
    ("e2e", "Depends on timing. The test removes the data directory without waiting for the member to exit, while kvd flushes "
     "its database.", "TestEtcdUnixPeers"),
    ("e2e", "Depends on timing. The test deletes the data directory of a removed member that still runs, and expects its exit "
     "within a second. RocksDB pauses for a second when the last flush fails.", "TestReproduce20340"),
]


def reason_for(suite, test):
    """None if the test is expected to pass."""
    return next((reason for name, reason, tests in KNOWN if name == suite and test in tests.split()), None)
