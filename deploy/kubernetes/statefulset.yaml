# A cluster of kvd as a StatefulSet. Its members join, vote and leave by themselves:
#
#   kubectl apply -f statefulset.yaml
#   kubectl scale statefulset kvd --replicas=5
#   kubectl scale statefulset kvd --replicas=3
#
# --initial-cluster names the first three pods, which form the cluster. It must name a majority of the pods: for more than
# five replicas, add the further pods to it first. With 0 replicas the cluster is switched off, and keeps its members and data.
apiVersion: v1
kind: Service
metadata:
  name: kvd
  labels: {app: kvd}
spec:
  clusterIP: None
  # Members must find one another before they are ready.
  publishNotReadyAddresses: true
  selector: {app: kvd}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
# For clients: only members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: kvd-client
  labels: {app: kvd}
spec:
  selector: {app: kvd}
  ports:
    - {name: client, port: 2379}
---
# A pod that is shut down asks whether the set goes on without it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kvd
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kvd
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [kvd]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kvd
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: kvd}
subjects:
  - {kind: ServiceAccount, name: kvd}
---
# A program that reaches the peer port can join the cluster, so only members may.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kvd
spec:
  podSelector:
    matchLabels: {app: kvd}
  ingress:
    - ports: [{port: 2379}, {port: 2381}]
    - ports: [{port: 2380}]
      from:
        - podSelector:
            matchLabels: {app: kvd}
---
# Node upgrades may take one member at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: kvd}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvd
spec:
  serviceName: kvd
  replicas: 3
  # The first members wait for one another.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: kvd}
  template:
    metadata:
      labels: {app: kvd}
    spec:
      serviceAccountName: kvd
      # Time for a member that leaves, and for a leader that hands over.
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: kvd}
      containers:
        - name: kvd
          image: kvd:0.3.0
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          command:
            - etcd
            - --name=$(POD_NAME)
            - --data-dir=/data
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD_NAME).kvd:2380
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD_NAME).kvd:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --initial-cluster=kvd-0=http://kvd-0.kvd:2380,kvd-1=http://kvd-1.kvd:2380,kvd-2=http://kvd-2.kvd:2380
            - --initial-cluster-state=auto
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          lifecycle:
            preStop:
              exec:
                command: [etcdctl, member, leave, --if-scaled-down]
          # A member that waits for the others does not answer yet. After an hour the pod is restarted, and waits again.
          startupProbe:
            httpGet: {port: 2381, path: /livez}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1800
          readinessProbe:
            httpGet: {port: 2381, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {port: 2381, path: /livez}
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 8
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 8Gi
