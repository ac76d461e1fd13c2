# A member as a static pod: /etc/kubernetes/manifests/etcd.yaml of a control-plane machine. Flags, paths and probes are those
# that kubeadm writes for etcd, except for the longer startup probe. Replace 10.0.0.1 and m1.
# If kubeadm manages the control plane, follow docs/kubeadm.md: its next upgrade overwrites this file.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels:
    component: etcd
    tier: control-plane
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.0.0.1:2379
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: etcd
      image: kvd:0.9.0
      imagePullPolicy: IfNotPresent
      command:
        - etcd
        - --name=m1
        - --data-dir=/var/lib/etcd
        - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
        - --advertise-client-urls=https://10.0.0.1:2379
        - --listen-peer-urls=https://10.0.0.1:2380
        - --initial-advertise-peer-urls=https://10.0.0.1:2380
        - --initial-cluster=m1=https://10.0.0.1:2380
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --peer-client-cert-auth=true
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --snapshot-count=10000
        - --feature-gates=InitialCorruptCheck=true
        - --watch-progress-notify-interval=5s
      resources:
        requests:
          cpu: 100m
          memory: 100Mi
      # A member that repairs itself does not respond yet. After an hour the pod is restarted, and the repair begins again.
      startupProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz, scheme: HTTP}
        initialDelaySeconds: 10
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 360
      readinessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz, scheme: HTTP}
        periodSeconds: 1
        timeoutSeconds: 15
        failureThreshold: 3
      livenessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /livez, scheme: HTTP}
        initialDelaySeconds: 10
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      volumeMounts:
        - name: etcd-data
          mountPath: /var/lib/etcd
        - name: etcd-certs
          mountPath: /etc/kubernetes/pki/etcd
  volumes:
    - name: etcd-data
      hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
    - name: etcd-certs
      hostPath: {path: /etc/kubernetes/pki/etcd, type: DirectoryOrCreate}
