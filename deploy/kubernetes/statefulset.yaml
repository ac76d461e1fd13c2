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
---
# A program that reaches the peer port may be able to join the cluster, so only members may.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "kvd"
  labels:
    app.kubernetes.io/instance: kvd
    app.kubernetes.io/name: kvd
spec:
  podSelector:
    matchLabels:
      app: kvd
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380}, {port: 2379}]
      from:
        - podSelector:
            matchLabels:
              app: kvd
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: kvd
              app.kubernetes.io/name: kvd-replica
    - ports: [{port: 2381}]
    - ports: [{port: 2379}]
---
# Limits how many members an upgrade of the nodes takes at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "kvd"
  labels:
    app.kubernetes.io/instance: kvd
    app.kubernetes.io/name: kvd
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: kvd
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "kvd"
  labels:
    app.kubernetes.io/instance: kvd
    app.kubernetes.io/name: kvd
---
# The members that found the cluster. They must be a majority of the pods.
apiVersion: v1
kind: ConfigMap
metadata:
  name: "kvd-members"
  labels:
    app.kubernetes.io/instance: kvd
    app.kubernetes.io/name: kvd
  annotations:
    kvd/voters: "3"
data:
  initial-cluster: "kvd-0=http://kvd-0.kvd:2380,kvd-1=http://kvd-1.kvd:2380,kvd-2=http://kvd-2.kvd:2380"
---
# A pod that is shut down asks whether the set goes on without it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "kvd"
  labels:
    app.kubernetes.io/instance: kvd
    app.kubernetes.io/name: kvd
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [kvd]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "kvd"
  labels:
    app.kubernetes.io/instance: kvd
    app.kubernetes.io/name: kvd
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kvd
subjects:
  - kind: ServiceAccount
    name: kvd
---
apiVersion: v1
kind: Service
metadata:
  name: "kvd"
  labels:
    app: kvd
    app.kubernetes.io/instance: kvd
    app.kubernetes.io/name: kvd
spec:
  clusterIP: None
  # Members must find one another before they are ready.
  publishNotReadyAddresses: true
  selector:
    app: kvd
  ports:
    - name: client
      port: 2379
    - name: metrics
      port: 2381
    - name: peer
      port: 2380
---
# For clients: only members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: "kvd-client"
  labels:
    app: kvd
    app.kubernetes.io/instance: kvd
    app.kubernetes.io/name: kvd
spec:
  type: ClusterIP
  selector:
    app: kvd
  ports:
    - name: client
      port: 2379
      targetPort: client
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "kvd"
  labels:
    app: kvd
    app.kubernetes.io/instance: kvd
    app.kubernetes.io/name: kvd
spec:
  serviceName: kvd
  replicas: 3
  # The first members wait for one another.
  podManagementPolicy: Parallel
  minReadySeconds: 35
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app: kvd
  template:
    metadata:
      labels:
        app: kvd
    spec:
      serviceAccountName: kvd
      enableServiceLinks: false
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app: kvd
              topologyKey: kubernetes.io/hostname
            weight: 100
      volumes:
        - emptyDir: {}
          name: kvd-tmp
      containers:
        - name: kvd
          image: "kvd:0.9.0"
          imagePullPolicy: IfNotPresent
          command: [etcd]
          env:
            - name: MY_POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: MY_POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: ETCD_INITIAL_CLUSTER
              valueFrom:
                configMapKeyRef:
                  name: kvd-members
                  key: initial-cluster
            - name: ETCD_ADVERTISE_CLIENT_URLS
              value: "http://$(MY_POD_NAME).kvd:2379"
            - name: ETCD_DATA_DIR
              value: "/data"
            - name: ETCD_INITIAL_ADVERTISE_PEER_URLS
              value: "http://$(MY_POD_NAME).kvd:2380"
            - name: ETCD_INITIAL_CLUSTER_STATE
              value: "auto"
            - name: ETCD_INITIAL_CLUSTER_TOKEN
              value: "etcd-cluster"
            - name: ETCD_LISTEN_CLIENT_URLS
              value: "http://0.0.0.0:2379"
            - name: ETCD_LISTEN_METRICS_URLS
              value: "http://0.0.0.0:2381"
            - name: ETCD_LISTEN_PEER_URLS
              value: "http://0.0.0.0:2380"
            - name: ETCD_LOG_LEVEL
              value: "info"
            - name: ETCD_NAME
              value: "$(MY_POD_NAME)"
          ports:
            - name: client
              containerPort: 2379
            - name: metrics
              containerPort: 2381
            - name: peer
              containerPort: 2380
          lifecycle:
            preStop:
              exec:
                command: [etcdctl, member, leave, --if-scaled-down]
          livenessProbe:
            failureThreshold: 8
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 15
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            initialDelaySeconds: 35
            periodSeconds: 2
            timeoutSeconds: 5
          startupProbe:
            failureThreshold: 1800
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 2
            timeoutSeconds: 10
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
          volumeMounts:
            - mountPath: /data
              name: data
            - mountPath: /tmp
              name: kvd-tmp
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: "8Gi"
