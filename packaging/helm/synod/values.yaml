# See docs/guides/kubernetes.md.

image:
  repository: localhost/synod
  # By default, the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
  # Such as [{name: registry}].
  pullSecrets: []

# The number of pods. In a cluster that runs, add or remove the member first.
members: 3

# Whether the release may create a cluster. It does so only once. A restore sets it to false.
bootstrap: true

# 3 or 5 runs `synod cluster copies` after each install and upgrade. 0 leaves the cluster's setting as it is.
copies: 0

# The ports beside 2379 (etcd's API, commands, sagas and the console), 2380 (peers) and 2381 (metrics). 0 closes one.
ports:
  zookeeper: 2181
  s3: 9000
  webhdfs: 9870
  kafka: 9092
  dynamodb: 8800
  # Usually 5432. It needs the image synod-compute.
  postgres: 0

# A second listener for Kafka's clients outside of Kubernetes, with a Service for each pod.
kafkaExternal:
  # Where such clients reach a pod. $(POD) is its name and $(INDEX) its number, as in $(POD).kafka.example.org:9094 or
  # kafka.example.org:3009$(INDEX). Empty: there is no such listener.
  address: ""
  # The port of the pods and of their Services.
  port: 9094
  serviceType: LoadBalancer
  # With NodePort, that of the first pod. Each further pod adds 1.
  firstNodePort: 30090
  annotations: {}

# The ports of `synod keyspace create`, for the Service.
keySpacePorts: []

# A Secret with ca.pem, server.pem, server.key, peer-ca.pem, peer.pem, peer.key and root-password. Without one, the first
# install creates it. `helm template` and Argo CD need one.
existingSecret: ""

# For the certificate that the first install creates.
clusterDomain: cluster.local
extraHosts: []

backup:
  # Such as s3://offsite/synod. Runs `synod backup schedule` after each install and upgrade.
  url: ""
  # A Secret with recovery-key, AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and optionally AWS_REGION.
  secret: ""
  # The key in that Secret with the CA certificates of an https:// store, unless a public CA has signed its certificate.
  caKey: ""
  # If empty, they stay as the cluster has them: at first, 30s and 30d.
  every: ""
  keep: ""

storage:
  size: 50Gi
  # By default, the cluster's default class.
  className: ""

# A node takes three quarters of the memory limit as its budget.
resources:
  requests: {cpu: "1", memory: 3Gi}
  limits: {memory: 3Gi}

# Two members on one machine fail together. Set it to false only for tests.
onePerMachine: true
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# How much history of keys is kept; 0 keeps all of it until a client compacts.
history: 1h

# More flags of `synod start`. Other files of the cluster's Secret are in /etc/synod.
extraArgs: []

# More variables of the members. [{name: SSL_CERT_FILE, value: /etc/synod/outside.pem}] replaces the built-in CAs for alerts,
# sagas and backups.
extraEnv: []
