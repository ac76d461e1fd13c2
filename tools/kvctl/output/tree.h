// kvctl also prints its own YAML and JSON from the tree of the decoder of Kubernetes' objects.
#pragma once

#include "common/kubernetes/tree.h"

namespace kvd::ctl {
using k8s::Node, k8s::Printable, k8s::TextLine;
}  // namespace kvd::ctl
