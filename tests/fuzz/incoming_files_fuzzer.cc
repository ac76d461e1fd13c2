// Sends any lists of files, each followed by any bytes, to the receiver of a database. A transfer that is accepted must
// leave exactly the listed files, with their sizes and checksums.
//
// Input: any number of (length of the list, list, length of the bytes, bytes). A length is one byte.

#include <string>

#include "base/crc32c.h"
#include "fuzz_input.h"
#include "server/disk/incoming_files.h"
#include "support/mem_file_system.h"
#include "support/sim_executor.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using kvd::fuzz::Must;
  kvd::base::MemFileSystem fs;
  kvd::base::SimScheduler scheduler(1);
  const auto executor = scheduler.NewExecutor("background");
  kvd::server::DiskOptions options;
  options.member_dir = options.snap_dir = options.backend_dir = "/member";
  kvd::server::MemberDisk disk(options, fs, *executor);
  kvd::server::IncomingFiles incoming(disk);
  for (kvd::fuzz::Input input(data, size); !input.empty();) {
    kvdpb::DatabaseFiles listing;
    if (!listing.ParseFromString(std::string(input.Take(input.Byte())))) return 0;
    listing.set_format(incoming.Held().format());
    const absl::StatusOr<uint64_t> transfer = incoming.Begin(listing);
    const std::string_view bytes = input.Take(input.Byte());
    if (!transfer.ok() || !incoming.Write(*transfer, bytes).ok() ||
        !incoming.MoveTo(*transfer, "/member/2").ok())
      continue;
    Must(std::ssize(fs.List("/member/2").value()) == listing.files_size());
    for (const kvdpb::DatabaseFile& file : listing.files()) {
      // The system ends a path at a zero byte.
      const auto content =
          kvd::base::ReadFile(fs, "/member/2/" + file.name().substr(0, file.name().find('\0')));
      Must(content.ok() && content->size() == file.bytes() &&
           kvd::base::Crc32c(0, *content) == file.crc32c());
    }
    Must(fs.RemoveAll("/member/2").ok() && fs.List("/member").value().empty());
  }
  return 0;
}
