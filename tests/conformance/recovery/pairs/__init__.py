"""The parts of recovery_pairs.py."""
