// Counts how often a client that has been answered by one member finds another member behind that answer.
//
//   bench_followers WRITE_ENDPOINT READ_ENDPOINT TRIES
//
// Prints one line of counts, each of TRIES tries:
//   stale      a serializable get at the second member, sent when the first had answered a put, lacks the put
//   uncompacted  a watch at the second member, created when the first had answered a compaction, starts below
//              the compacted revision and is not refused
// and "visible-us", the median time from the start of a put until the second member shows it.
#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

#include "etcdserverpb/rpc.grpc.pb.h"

namespace {

namespace pb = etcdserverpb;
using Clock = std::chrono::steady_clock;

const std::string kKey = "followers/key";

struct Context : grpc::ClientContext {
  Context() { set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(20)); }
};

void Check(const grpc::Status& status, const char* call) {
  if (status.ok()) return;
  std::fprintf(stderr, "%s: %s\n", call, status.error_message().c_str());
  std::exit(1);
}

class Member {
 public:
  explicit Member(const std::string& endpoint)
      : channel_(grpc::CreateChannel(endpoint, grpc::InsecureChannelCredentials())),
        kv_(pb::KV::NewStub(channel_)),
        watch_(pb::Watch::NewStub(channel_)) {}

  int64_t Put(const std::string& value) {
    Context context;
    pb::PutRequest request;
    pb::PutResponse response;
    request.set_key(kKey);
    request.set_value(value);
    Check(kv_->Put(&context, request, &response), "put");
    return response.header().revision();
  }

  std::string SerializableGet() {
    Context context;
    pb::RangeRequest request;
    pb::RangeResponse response;
    request.set_key(kKey);
    request.set_serializable(true);
    Check(kv_->Range(&context, request, &response), "get");
    return response.kvs_size() == 0 ? "" : response.kvs(0).value();
  }

  void Compact(int64_t revision) {
    Context context;
    pb::CompactionRequest request;
    pb::CompactionResponse response;
    request.set_revision(revision);
    Check(kv_->Compact(&context, request, &response), "compact");
  }

  // Whether a watch that starts at `revision` is refused as compacted.
  bool WatchIsCompacted(int64_t revision) {
    Context context;
    auto stream = watch_->Watch(&context);
    pb::WatchRequest request;
    request.mutable_create_request()->set_key(kKey);
    request.mutable_create_request()->set_start_revision(revision);
    stream->Write(request);
    pb::WatchResponse response;
    bool compacted = false;
    // "created", then either events or the refusal.
    while (stream->Read(&response)) {
      compacted = response.canceled() && response.compact_revision() > 0;
      if (response.canceled() || response.events_size() > 0) break;
    }
    context.TryCancel();
    (void)stream->Finish();
    return compacted;
  }

 private:
  std::shared_ptr<grpc::Channel> channel_;
  std::unique_ptr<pb::KV::Stub> kv_;
  std::unique_ptr<pb::Watch::Stub> watch_;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) {
    std::fprintf(stderr, "usage: %s WRITE_ENDPOINT READ_ENDPOINT TRIES\n", argv[0]);
    return 2;
  }
  Member writes(argv[1]);
  Member reads(argv[2]);
  const int tries = std::atoi(argv[3]);
  writes.Put("warm up");
  (void)reads.SerializableGet();

  int stale = 0;
  std::vector<int64_t> visible_us;
  for (int i = 0; i < tries; ++i) {
    const std::string value = std::to_string(i);
    const Clock::time_point start = Clock::now();
    writes.Put(value);
    if (reads.SerializableGet() != value) {
      ++stale;
      while (reads.SerializableGet() != value) {
      }
    }
    visible_us.push_back(std::chrono::duration_cast<std::chrono::microseconds>(Clock::now() - start).count());
  }
  int uncompacted = 0;
  for (int i = 0; i < tries; ++i) {
    writes.Put("a");
    const int64_t revision = writes.Put("b");
    writes.Compact(revision);
    if (!reads.WatchIsCompacted(revision - 1)) ++uncompacted;
  }
  std::nth_element(visible_us.begin(), visible_us.begin() + tries / 2, visible_us.end());
  std::printf("stale %d uncompacted %d visible-us %lld\n", stale, uncompacted,
              static_cast<long long>(visible_us[tries / 2]));
  return 0;
}
