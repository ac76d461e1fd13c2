// The base of commands that ask each endpoint: the flag --cluster, and the endpoints that it selects.
#pragma once

#include <string>
#include <vector>

#include "command.h"

namespace kvd::ctl {

class EndpointCommand : public Command {
 public:
  void DefineFlags(FlagSet& flags) override;

 protected:
  // The endpoints in --endpoints; with --cluster, the client URLs of all members.
  Exit Endpoints(Session& session, std::vector<std::string>* endpoints) const;

 private:
  bool cluster_ = false;
};

}  // namespace kvd::ctl
