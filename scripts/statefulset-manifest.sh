#!/usr/bin/env bash
# Prints deploy/kubernetes/statefulset.yaml. Needs helm. After a change of the chart:
#
#   scripts/statefulset-manifest.sh > deploy/kubernetes/statefulset.yaml
set -euo pipefail
cd "$(dirname "$0")/.."

# The file must work on the oldest Kubernetes that the chart supports.
objects=$(helm template kvd deploy/helm/kvd --kube-version 1.23.0 --values deploy/helm/statefulset-values.yaml)
cat << 'END'
# A cluster of kvd as a StatefulSet. Its members join, vote and leave by themselves:
#
#   kubectl apply -f statefulset.yaml
#   kubectl scale statefulset kvd --replicas=5
#   kubectl scale statefulset kvd --replicas=3
#
# initial-cluster in the ConfigMap names the first three pods, which form the cluster. It must name a majority of the pods:
# for more than five replicas, add the further pods to it first. With 0 replicas the cluster is switched off, and keeps its
# members and data.
#
# The members run as root and without TLS. The Helm chart has safer defaults (docs/helm.md).
# scripts/statefulset-manifest.sh writes this file from that chart.
END
# The file is for any namespace, and Helm does not manage its objects.
grep -vE '^\s*$|^# Source: |^ +(namespace|helm.sh/chart|app.kubernetes.io/(managed-by|version)): ' <<< "$objects" | sed 's/ *$//'
