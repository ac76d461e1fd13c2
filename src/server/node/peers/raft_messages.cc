#include "server/node/peers/raft_messages.h"

#include <utility>

#include "raftpb/raft.pb.h"
#include "server/disk/conf_state_codec.h"

namespace kvd::server {
raft::Message FromWire(raftpb::Message&& message) {
  raft::Message out;
  out.type = static_cast<raft::MessageType>(message.type());
  out.reject = message.reject();
  out.to = message.to();
  out.from = message.from();
  out.term = raft::Term(message.term());
  out.log_term = raft::Term(message.logterm());
  out.index = raft::Index(message.index());
  out.commit = raft::Index(message.commit());
  out.reject_hint = raft::Index(message.rejecthint());
  out.vote = message.vote();
  out.context = std::move(*message.mutable_context());
  out.entries.reserve(message.entries_size());
  for (raftpb::Entry& entry : *message.mutable_entries()) {
    raft::Entry& e = out.entries.emplace_back();
    e.term = raft::Term(entry.term());
    e.index = raft::Index(entry.index());
    e.type = static_cast<raft::EntryType>(entry.type());
    e.data = base::SharedBytes(std::move(*entry.mutable_data()));
  }
  if (message.has_snapshot() && message.snapshot().metadata().index() != 0) {
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->meta.index = raft::Index(message.snapshot().metadata().index());
    snapshot->meta.term = raft::Term(message.snapshot().metadata().term());
    snapshot->meta.conf_state = FromWire(message.snapshot().metadata().conf_state());
    snapshot->data = base::SharedBytes(std::move(*message.mutable_snapshot()->mutable_data()));
    out.snapshot = std::move(snapshot);
  }
  return out;
}

net::OutgoingMessage ToWire(raft::Message&& message) {
  net::OutgoingMessage out;
  out.type = static_cast<int32_t>(message.type);
  out.to = message.to;
  out.from = message.from;
  out.term = message.term;
  out.log_term = message.log_term;
  out.index = message.index;
  out.commit = message.commit;
  out.vote = message.vote;
  out.reject_hint = message.reject_hint;
  out.reject = message.reject;
  out.context = std::move(message.context);
  out.entries.reserve(message.entries.size());
  for (raft::Entry& entry : message.entries) {
    out.entries.push_back({entry.term, entry.index, static_cast<int32_t>(entry.type), std::move(entry.data)});
  }
  return out;
}

void ToWireSnapshot(const raft::Message& message, raftpb::Message* out) {
  out->set_type(raftpb::MsgSnap);
  out->set_to(message.to);
  out->set_from(message.from);
  out->set_term(message.term);
  out->set_logterm(message.log_term);
  out->set_index(message.index);
  out->set_commit(message.commit);
  out->set_vote(message.vote);
  out->set_reject(message.reject);
  out->set_rejecthint(message.reject_hint);
  out->set_context(message.context);
  if (message.snapshot != nullptr) {
    raftpb::SnapshotMetadata* meta = out->mutable_snapshot()->mutable_metadata();
    meta->set_index(message.snapshot->meta.index);
    meta->set_term(message.snapshot->meta.term);
    ToWire(message.snapshot->meta.conf_state, meta->mutable_conf_state());
  }
}

}  // namespace kvd::server
