# The values of the chart. docs/helm.md explains how to use them. A value that Bitnami's chart of etcd has too means
# the same here. Annotations, labels and the values that hold Kubernetes objects may contain templates.

global:
  imageRegistry: ""
  imagePullSecrets: []
  defaultStorageClass: ""
  compatibility:
    openshift:
      # auto: leave the choice of user and group to OpenShift, if that is the platform. Or: force, disabled.
      adaptSecurityContext: auto

# The objects are named RELEASE-kvd, or RELEASE if that contains "kvd". Names cannot change after the installation.
nameOverride: ""
fullnameOverride: ""
namespaceOverride: ""
# With "", members use the short host names POD.SERVICE.
clusterDomain: cluster.local
commonLabels: {}
commonAnnotations: {}
# Replaces the labels that select the voting members. An existing StatefulSet keeps its own.
selectorLabels: {}
extraDeploy: []
# Compare the values with the running release, and refuse changes that would lose the data or the quorum.
upgradeChecks: true

# The project publishes no image. Build it in the root of the source, and set `registry`:
#   docker build -t REGISTRY/kvd:VERSION . && docker push REGISTRY/kvd:VERSION
image:
  registry: ""
  repository: kvd
  # "": the chart's appVersion.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
  debug: false

# The voting members. 0 stops the cluster, and keeps its members and data.
replicaCount: 3
# How many pods --initial-cluster lists at least. Needed only before a single member gets further ones.
founderCount: 0
initialClusterToken: etcd-cluster-k8s
# The stable member with the highest pod number leads. Needs Kubernetes 1.28.
preferLastPodAsLeader: false

# Members that serve reads and watches, and never vote. They keep no data over a restart of their pods.
readReplicas:
  replicaCount: 0
  volume:
    emptyDir: {}
  # An empty value is taken from the voting members.
  resources: {}
  affinity: {}
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []

auth:
  rbac:
    # Turn authentication on, with the user root. If it is not set, it is true with a password or a Secret below.
    # create: true
    # "": a random one, in the Secret that has the name of the StatefulSet.
    rootPassword: ""
    existingSecret: ""
    # "": etcd-root-password.
    existingSecretPasswordKey: ""
    # Lets the Service publish members that demand neither a password nor a certificate.
    # allowNoneAuthentication: true
  token:
    enabled: true
    # simple or jwt. The other values are for jwt.
    type: simple
    privateKey:
      filename: jwt-token.pem
      # "": the chart generates an RSA key.
      existingSecret: ""
    signMethod: RS256
    ttl: 10m
  # The certificate comes from existingSecret, from cert-manager, or from the member itself (useAutoTLS). With none of
  # them, the chart generates a CA and a certificate that are valid for ten years.
  client:
    # Off if it is not set. An upgrade turns this and the next value off only if they say false.
    # secureTransport: true
    # Clients need a certificate of the CA.
    # enableAuthentication: true
    useAutoTLS: false
    existingSecret: ""
    # The keys in existingSecret. With a caFilename, clients need a certificate too.
    certFilename: cert.pem
    certKeyFilename: key.pem
    caFilename: ""
    certManager:
      enabled: false
      # For example {kind: ClusterIssuer, name: internal}.
      issuerRef: {}
      duration: ""
      renewBefore: ""
    # Further names in a certificate of the chart or of cert-manager.
    extraDnsNames: []
  # The same between members. secureTransport cannot change after the installation.
  peer:
    secureTransport: true
    enableAuthentication: true
    useAutoTLS: false
    existingSecret: ""
    certFilename: cert.pem
    certKeyFilename: key.pem
    caFilename: ""
    certManager:
      enabled: false
      issuerRef: {}
      duration: ""
      renewBefore: ""
    extraDnsNames: []

# The archive for point-in-time restores (--backup-to).
backup:
  # If it is not set, it is true with a url or a claim.
  # enabled: true
  # Either s3://BUCKET/PREFIX?endpoint=URL&region=REGION, or a claim that all members can mount (ReadWriteMany).
  url: ""
  existingClaim: ""
  # A Secret with variables such as AWS_ACCESS_KEY_ID.
  existingSecret: ""
  # A Secret whose key "key" encrypts the archive. An upgrade drops the key only if this says "".
  # encryptionKeySecret: kvd-archive-key
  # "": the default of kvd.
  syncInterval: ""
  baseInterval: ""
  retention: ""
  # A CronJob that replays the archive, and fails if it is damaged or old.
  verify:
    enabled: true
    schedule: "30 * * * *"
    maxAge: 5m
    # Needs twice the size of the database.
    volume:
      emptyDir: {}
    resources: {}

# A new cluster begins with the data of a backup file, or of an archive. These values do nothing while a member has data.
startFromSnapshot:
  # It must be set if a claim is named.
  # enabled: true
  existingClaim: ""
  snapshotFilename: ""
  # Further flags of `kvutl snapshot restore`.
  extraArgs: []
startFromArchive:
  # It must be set if a url or a claim is named.
  # enabled: true
  # As in `backup`.
  url: ""
  existingClaim: ""
  existingSecret: ""
  encryptionKeySecret: ""
  # With neither: the newest state. A time needs its zone, as in 2026-12-17T04:00Z.
  toTime: ""
  toRevision: 0
  # Further flags of `kvutl restore`.
  extraArgs: []

logLevel: info
autoCompactionMode: ""
autoCompactionRetention: ""
# Any other setting of kvd, as a flag or as a variable (docs/configuration.md).
extraArgs: []
extraEnvVars: []
extraEnvVarsCM: ""
extraEnvVarsSecret: ""

containerPorts:
  client: 2379
  peer: 2380
  # Metrics and probes, without TLS.
  metrics: 2381

persistence:
  # false: an emptyDir. The data are lost when a majority of the pods is deleted.
  enabled: true
  # "-": no class.
  storageClass: ""
  accessModes: [ReadWriteOnce]
  size: 8Gi
  annotations: {}
  labels: {}
  selector: {}
  mountPath: /var/lib/kvd
  # Within the volume.
  dataDirectory: data
persistentVolumeClaimRetentionPolicy:
  enabled: false
  whenScaled: Retain
  whenDeleted: Retain
# An init container that gives the volume to the member's user, for volumes that ignore fsGroup.
volumePermissions:
  enabled: false
  # Any image with chown.
  image:
    registry: ""
    repository: ""
    tag: ""
    digest: ""
    pullPolicy: IfNotPresent
    pullSecrets: []
  resources: {}

# The image's own user is root, so each of the two names the user.
podSecurityContext:
  enabled: true
  runAsUser: 1001
  runAsGroup: 1001
  fsGroup: 1001
  fsGroupChangePolicy: OnRootMismatch
containerSecurityContext:
  enabled: true
  runAsUser: 1001
  runAsGroup: 1001
  runAsNonRoot: true
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
  seccompProfile:
    type: RuntimeDefault

# kvd uses up to 70 % of a memory limit.
resources:
  requests:
    cpu: 100m
    memory: 256Mi

# A member that waits for the others does not respond yet. After an hour the container is restarted, and waits again.
startupProbe:
  enabled: true
  periodSeconds: 2
  timeoutSeconds: 10
  failureThreshold: 1800
readinessProbe:
  enabled: true
  periodSeconds: 2
  timeoutSeconds: 5
livenessProbe:
  enabled: true
  periodSeconds: 10
  timeoutSeconds: 15
  failureThreshold: 8
customStartupProbe: {}
customReadinessProbe: {}
customLivenessProbe: {}
# Only postStart.
lifecycleHooks: {}
# Time for a member that leaves, and for a leader that hands over.
terminationGracePeriodSeconds: 60
# A rollout waits this long after each voter, so that the others learn its new address. Keep it above the time for which
# the cluster's DNS caches names. Before Kubernetes 1.34, it is the default of readinessProbe.initialDelaySeconds.
minReadySeconds: 35
updateStrategy:
  type: RollingUpdate

# soft, hard or "". `affinity` replaces the three presets.
podAntiAffinityPreset: soft
podAffinityPreset: ""
nodeAffinityPreset:
  type: ""
  key: ""
  values: []
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
schedulerName: ""
runtimeClassName: ""
hostAliases: []
shareProcessNamespace: false
podAnnotations: {}
podLabels: {}
initContainers: []
sidecars: []
extraVolumes: []
extraVolumeMounts: []
extraVolumeClaimTemplates: []

# For clients: the voting members that are ready.
service:
  enabled: true
  nameOverride: ""
  # NodePort, LoadBalancer and externalIPs need a login: see `auth`.
  type: ClusterIP
  ports:
    client: 2379
  nodePorts:
    client: ""
  clientPortNameOverride: ""
  clusterIP: ""
  loadBalancerIP: ""
  loadBalancerClass: ""
  # An upgrade drops the ranges only if this says [].
  # loadBalancerSourceRanges: [10.0.0.0/8]
  externalIPs: []
  externalTrafficPolicy: Cluster
  sessionAffinity: ""
  sessionAffinityConfig: {}
  extraPorts: []
  annotations: {}
  # Gives the members their host names.
  headless:
    nameOverride: ""
    annotations: {}

serviceAccount:
  create: true
  name: ""
  annotations: {}
  labels: {}

# Only members reach the peer port.
networkPolicy:
  enabled: true
  # false: only pods with the label NAME-client: "true", and those selected below, reach the client port. If it is
  # not set, all pods do. An upgrade opens the port again only if this says true.
  # allowExternal: false
  ingressNSMatchLabels: {}
  ingressNSPodMatchLabels: {}
  extraIngress: []
  # false: members reach only each other, DNS, and the ports 443 and 6443 (the API server).
  allowExternalEgress: true
  extraEgress: []

pdb:
  create: true
  # With neither: maxUnavailable is 1.
  minAvailable: ""
  maxUnavailable: ""

metrics:
  # Annotates the pods for Prometheus.
  enabled: false
  podAnnotations:
    prometheus.io/scrape: "true"
    prometheus.io/port: "{{ .Values.containerPorts.metrics }}"
  # For the Prometheus operator. Enable one of the two monitors.
  serviceMonitor:
    enabled: false
    namespace: ""
    additionalLabels: {}
    interval: 30s
    scrapeTimeout: ""
    relabelings: []
  podMonitor:
    enabled: false
    namespace: ""
    additionalLabels: {}
    interval: 30s
    scrapeTimeout: ""
    relabelings: []
  # The alerts of docs/monitoring.md, and your own `rules`.
  prometheusRule:
    enabled: false
    namespace: ""
    additionalLabels: {}
    rules: []
  # A ConfigMap for Grafana's sidecar.
  dashboard:
    enabled: false
    namespace: ""
    additionalLabels:
      grafana_dashboard: "1"
