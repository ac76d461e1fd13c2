// The recipes for a control plane of kubeadm differ from the usual ones, so messages name their page there.
//
// Thread-safety: any thread. It blocks on the file system.
#pragma once

#include <string_view>

#include "base/file_system.h"

namespace kvd::server {

inline constexpr std::string_view kKubeadmAdvice = "Under kubeadm, follow docs/recovery-kubeadm.md";

// True on such a node, and in the static pod of its member, which mounts this directory.
inline bool IsUnderKubeadm() {
  return base::PosixFileSystem().Exists("/etc/kubernetes/pki/etcd").value_or(false);
}

}  // namespace kvd::server
