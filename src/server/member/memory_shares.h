// How much memory each part of the member may use, so that the process stays below --memory-limit. The parts
// get less than usual only where the limit is below 2 GiB.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

namespace kvd::server {

struct MemoryShares {
  uint64_t limit = 0;         // of the process; 0: none
  uint64_t block_cache = 0;   // of the database
  uint64_t list_cache = 0;    // records of repeated lists
  uint64_t write_buffer = 0;  // a memtable; there are usually one or two, and up to four
  uint64_t log = 0;           // of the Raft log in memory, and of each queue of entries
  uint64_t watches = 0;       // of all clients, without the events
  uint64_t peer_bodies = 0;   // of requests on the peer port whose sender is unknown
  uint64_t latest_cache = 0;  // the latest records of keys, if they are long

  bool owns_process = true;  // false: only the shares and the charges of requests count

  // How many clients may be connected to the client ports; SIZE_MAX without a limit.
  size_t Connections() const;
  // What the database and the process itself take at least, once they are in full use.
  uint64_t Base() const;
  // For requests, if `taken` is what everything else takes now. At least 64 MiB.
  uint64_t ForRequests(uint64_t taken) const;
  // False if the 64 MiB exceed the limit.
  bool HasRoomForRequests(uint64_t taken) const;

 private:
  uint64_t Usable() const;
};

// Divides `limit` bytes; 0: there is no limit.
MemoryShares ShareMemory(uint64_t limit);

// The memory that this process may use at all: that of the machine, or of its cgroup (version 1 or 2) if that
// has less. `root` is the directory that holds proc and sys. 0: unknown.
uint64_t AvailableMemory(const std::string& root = "/");

// The shares for --memory-limit. Without a value the limit is 70 % of AvailableMemory.
MemoryShares PrepareMemory(std::optional<uint64_t> memory_limit);

}  // namespace kvd::server
