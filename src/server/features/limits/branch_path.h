// Names the branches of a transaction and of its nested ones, so that the response can tell which puts have run after the
// request has gone.
//
// Thread-safety: values, and pure functions.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace kvd::server {

// The empty path is the request itself.
using BranchPath = std::string;

// A branch of the transaction that is the operation number `place` of `outer`. The request itself has the place 0.
BranchPath PathOfBranch(const BranchPath& outer, size_t place, bool is_success);

// In ascending order. `response` is an encoded TxnResponse, with or without its header.
std::vector<BranchPath> BranchesThatRan(std::string_view response);

}  // namespace kvd::server
