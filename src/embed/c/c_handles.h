// The objects behind the handles of kvd/c.h. Their threads and owners are those of the C++ objects inside.
#pragma once

#include <memory>
#include <utility>

#include "kvd/c.h"
#include "kvd/kvd.h"

struct kvd_client {
  kvd::Client* client;
  std::unique_ptr<kvd::Client> owned;  // null: it belongs to a member
};
struct kvd_member {
  explicit kvd_member(std::unique_ptr<kvd::Member> started)
      : member(std::move(started)), client{&member->client(), nullptr} {}
  ~kvd_member() { member->Stop(); }

  std::shared_ptr<kvd::Member> member;  // with the calls that wait for it
  kvd_client client;
  const std::string client_url = member->client_url();
  const std::string peer_url = member->peer_url();
};
struct kvd_watcher {
  std::unique_ptr<kvd::Watcher> object;
};
struct kvd_mirror {
  std::unique_ptr<kvd::Mirror> object;
};
struct kvd_session {
  std::unique_ptr<kvd::Session> object;
};
struct kvd_claim {
  std::unique_ptr<kvd::Claim> object;
};
struct kvd_observer {
  std::unique_ptr<kvd::Observer> object;
};
