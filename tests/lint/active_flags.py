#!/usr/bin/env python3
"""active_flags.py SOURCE_DIR

Checks that every flag with the status kActive has an effect: its field of Config is read outside src/server/config.
A flag without an effect has the status kKept, and kvd warns at the start if it is given.
"""
import pathlib
import re
import sys

# Fields without a reader of their own: src/server/config converts them to the field named here, or None with the reason.
WITHIN_CONFIG = {
    "wal_dir": "WalDir",
    "auto_compaction_mode": "auto_compaction_period",
    "auto_compaction_retention": "auto_compaction_revisions",
    "log_rotation_json": "log_rotation",
    "v2_deprecation": "MayDropV2Data",
    "skip_start_checks": None,  # read by UnlessSkipped
    "cluster_file": None,  # gives the defaults of other fields
    "logger": None,  # has one value
    "socket_reuse_address": None,  # the option is always set
    "lease_checkpoint_persist": None,  # checkpoints always persist
}


def main():
    source = pathlib.Path(sys.argv[1]) / "src"
    config = source / "server" / "config"
    elsewhere = "\n".join(path.read_text() for path in sorted(source.rglob("*.cc")) + sorted(source.rglob("*.h"))
                          if config not in path.parents)
    table = re.sub(r"\s+", " ", (config / "settings.inc").read_text())
    rows = re.findall(r'\("([a-z0-9-]+)", k\w+, kActive, (?:FIELD\(|[\w:]+, )([\w.]+)', table)
    gates = re.findall(r'\{"(\w+)", &FeatureGates::(\w+), \w+, ""\}', (config / "config.cc").read_text())
    assert len(rows) > 50 and gates, "the table of flags has another form than this test reads"
    failures = 0
    for name, member in rows + gates:
        field = member.split(".")[-1]
        reader = WITHIN_CONFIG.get(field, field)
        # Config and its sections are called config, settings, tls or discovery, perhaps with a "_" behind.
        if reader and not re.search(rf"\b(?:config|settings|tls|discovery)_?\.(?:\w+\.)?{reader}\b", elsewhere):
            print(f"{name} is marked as active, and nothing reads Config::{member}")
            failures += 1
    print(f"{len(rows)} flags and {len(gates)} feature gates")
    sys.exit(failures > 0)


if __name__ == "__main__":
    main()
