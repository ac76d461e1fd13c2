# A control plane with a member of kvd on each of its machines: kubeadm init --config stacked.yaml
#
# kubeadm always names the image REPOSITORY/etcd:TAG, and reads etcd's version from the tag. So push the image like this:
#   podman push kvd:0.9.0 registry.example.com/kvd/etcd:3.7.4-kvd.0.9.0
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: 10.0.0.1
nodeRegistration:
  name: m1
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
controlPlaneEndpoint: 10.0.0.10:6443  # deploy/haproxy
etcd:
  local:
    imageRepository: registry.example.com/kvd
    imageTag: 3.7.4-kvd.0.9.0
