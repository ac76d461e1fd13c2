"""What clients have seen, and what they may therefore expect of the cluster."""


class Ledger:
    def __init__(self):
        self.revision = 0  # the highest one that was acknowledged
        self.has_recovered = False
        self._term = 0
        self._former_term = 0  # the highest one before the last recovery
        self._cluster_id = None
        self._required = {}  # key -> revision
        self._dropped = set()

    def acknowledge(self, key, header):
        self._cluster_id = self._cluster_id or header.cluster_id
        assert header.cluster_id == self._cluster_id, f"the cluster ID was {self._cluster_id:x}, and is {header.cluster_id:x}"
        assert self.revision < header.revision < 10**14, f"revision {header.revision} follows {self.revision}"
        assert self._former_term < header.raft_term < 2**31, f"term {header.raft_term} follows {self._former_term}"
        self.revision = self._required[key] = header.revision
        self._term = max(self._term, header.raft_term)

    def recover(self, kept, exact):
        """A command has named the writes after the revision `kept`. With `exact` they must be gone, and otherwise they may be."""
        named = {key for key, revision in self._required.items() if revision > kept}
        self._required = {key: revision for key, revision in self._required.items() if key not in named}
        self._dropped = named if exact else set()
        self._former_term = self._term
        self.has_recovered = True

    def check(self, machine, response):
        """Takes the response to a read of all keys. What it shows must stay, and must be on the other members too."""
        found = {pair.key.decode(): pair.mod_revision for pair in response.kvs if pair.value == pair.key}
        missing = dict(self._required.items() - found.items())
        assert not missing, f"{machine} lacks writes whose loss no command has named: {missing}"
        assert self._dropped.isdisjoint(found), f"{machine} has writes that the restore has dropped: {self._dropped & set(found)}"
        self._required = found
