# A control plane whose members of kvd run as services of systemd: kubeadm init --config external.yaml
#
# Start the members first (deploy/systemd). The API server's certificate comes from
#   make-certificates.sh DIRECTORY client kube-apiserver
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
  external:
    endpoints:
      - https://10.0.0.1:2379
      - https://10.0.0.2:2379
      - https://10.0.0.3:2379
    caFile: /etc/kvd/ca.pem
    certFile: /etc/kvd/kube-apiserver.pem
    keyFile: /etc/kvd/kube-apiserver.key
