# The services of one operator are the default. `values-operator.yaml` says what you must add, `values-website.yaml`
# runs a network's portal and relayer, and `values-testnet.yaml` starts a whole network.
# `helm template` names all missing or contradictory values at once. Kubernetes checks its own, such as resources.

# ---- as a subchart

enabled: true # for the parent's `condition`
# Replaces the release's name in all names, labels and `{{ .Release.Name }}`. Each alias needs its own. Never change it
# later: the services would start with empty disks.
fullnameOverride: ""
global:
  imageRegistry: "" # replaces the registry of every image, also Kafka's and Caddy's
  imagePullSecrets: []

# ---- images

images:
  # All services, from your registry. An empty tag is the chart's `appVersion`; a digest wins.
  runtime: {repository: zarathustra, tag: "", digest: ""}
  # The evaluator, if anything is set here. The engines `cpu` and `cuda` need torch: {repository: zarathustra-evaluator}.
  evaluator: {repository: "", tag: "", digest: ""}
imagePullPolicy: IfNotPresent
imagePullSecrets: [] # names, or {name: …}
user: 10001 # and group, of all containers; null where the platform chooses it, as OpenShift does
listen: 0.0.0.0 # the address in the pods; "[::]" where they have IPv6 only

# ---- settings

# Settings for all services; each gets those that it knows (docs/reference/settings.md). Later ones win: these, then a
# service's own, then an operator's own. A value is a string, which may use templates, or a reference to read it from:
#   LOG_LEVEL: DEBUG
#   ETH_RPC_URLS: {secret: chain-nodes, key: urls}
#   DEPLOYMENT_FILE: {configMap: zarathustra-deployment, key: deployment.json}
#   SSL_CERT_FILE: {configMap: company-ca, key: ca.crt} # a private certificate authority, besides the public ones
settings: {}

# The `engines` of the network file, which a test network announces. `helm test` checks that the evaluator has them.
engines: []

# Operators whose services run here, by a short name. `existingSecret` holds their keys and passwords. With a `tag` of
# its own for its images, one operator upgrades while the others keep the quorum.
#   main: {existingSecret: operator-main, settings: {}, tag: "0.1.0"}
operators: {}

# Which key of an operator's Secret each setting is read from. Set one to null if the Secret lacks it.
operatorFiles:
  OPERATOR_KEY_FILE: signing.json
  OPERATOR_KEY_PASSWORD: password
  BLS_KEY_FILE: voting.json
  BLS_KEY_PASSWORD: password
  KEEPER_KEY_FILE: keeper.json
  KEEPER_KEY_PASSWORD: password

# ---- services

# Defaults for all services, which each service's own entry can override.
serviceDefaults:
  enabled: true
  image: runtime
  replicas: 1 # with autoscaling, the minimum
  perOperator: false # one workload for each operator above, with that operator's keys
  settings: {}
  # A disk of its own at /var/lib/zarathustra, and the setting that gets a path on it: {setting: DATA_DIR, size: 1Gi}.
  # Its old pod ends before the new one starts. It runs once, unless `perReplica` gives each replica a disk.
  # Before the first install, you can give it a `storageClassName`, or an `existingClaim` for its only replica.
  disk: {}
  # {by: cpu, target: 80, max: 4} makes a HorizontalPodAutoscaler, percent of the request.
  # {by: lag, target: 20, max: 4} makes one for the backlog per pod: a performer's open tasks, or the unprocessed records
  # of a validator, aggregator or notifier. {by: queue, target: 16, max: 4} counts the evaluator's waiting rounds.
  # Both need monitoring/prometheus-adapter.yaml, or `prometheus: http://…`, which makes a ScaledObject for KEDA.
  # It is ignored for the indexer, and for a validator without a signer: one replica works, and the others stand by.
  autoscaling: {}
  egress: true # false blocks all outgoing connections
  resources: {requests: {cpu: 100m, memory: 192Mi}, limits: {memory: 512Mi}}
  maintenance: false # its pods keep their disks and files, but only wait for `kubectl exec`
  runtimeClassName: ""
  # A service's own annotations are merged into these three. Evaluators inherit them too, so put an annotation that
  # injects a secret only on the services that need it.
  annotations: {} # of the Deployment or StatefulSet
  podAnnotations: {}
  service: {annotations: {}}
  # A service's own value replaces each of the next seven. Evaluators run untrusted code, so they inherit none of them,
  # and their own must not refer to a secret.
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  initContainers: [] # with `restartPolicy: Always`, a sidecar that also runs beside the doctor of `helm test`
  # `create` makes RELEASE-services, or RELEASE-SERVICE for a service's own, unless it has a `name`.
  # Kafka, the chain, the proxy and tests use this account too, without a token.
  # The pod that runs `doctor` gets the performer's account, and a token if the performer has one.
  serviceAccount: {create: false, name: "", annotations: {}, automountServiceAccountToken: false}
  # These five also apply to Kafka, the chain, the proxy, Jobs and tests.
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podLabels: {}

services:
  indexer: {enabled: false} # only for a portal or a notifier on the same broker
  notifier: {enabled: false} # for people who want webhooks
  portal: # pages and an API for readers; `website` exposes it
    enabled: false
    disk: {size: 1Gi}
    settings:
      DATABASE_URL: "sqlite:////var/lib/zarathustra/portal.sqlite"
      CLIENT_ADDRESS_HEADER: X-Forwarded-For # otherwise all clients share the Ingress's rate limit
    resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1536Mi}} # data previews and ONNX exports
  gateway: # exchanges records and files with other operators, and takes uploads; `gateway` below exposes it
    enabled: false
    settings: {CLIENT_ADDRESS_HEADER: X-Forwarded-For}
    resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1536Mi}} # the largest artefact has 256 MiB
  relayer: # pays the gas and bonds of competitions' entrants (docs/guides/relayer.md); `website` exposes it
    enabled: false
    disk: {setting: DATA_DIR, file: data, size: 24Gi} # entrants' unrevealed models: never delete it during a competition
    settings: {CLIENT_ADDRESS_HEADER: X-Forwarded-For}
    resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1536Mi}}
  relayer-evaluator: # runs with the relayer, so that entrants' models never delay an operator's tasks
    image: runtime
    egress: false
    resources: {requests: {cpu: "1", memory: 1Gi}, limits: {memory: 4Gi}}
  dropbox: # only the upload service, for networks whose operators have no gateways; give it an Ingress
    enabled: false
    settings: {CLIENT_ADDRESS_HEADER: X-Forwarded-For}
    resources: {requests: {cpu: 100m, memory: 192Mi}, limits: {memory: 1Gi}} # the largest artefact has 256 MiB
  store: # the operator's files, unless it has an IPFS node
    enabled: false
    disk: {setting: DATA_DIR, size: 40Gi}
    egress: false
  evaluator: # replicas share each long evaluation; the chart sets PEERS and lets them reach each other and DNS
    image: evaluator
    egress: false
    # For one worker. Each further one needs a core and 2Gi more; with LARGE, 3Gi, and 1Gi more for the first.
    resources: {requests: {cpu: "1", memory: 1Gi}, limits: {memory: 4Gi}}
  performer:
    perOperator: true
    resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 2Gi}} # to decrypt the largest model
  validator:
    perOperator: true
    disk: {setting: VOTE_LOG_FILE, file: votes.sqlite, size: 1Gi, perReplica: true} # never delete it
    resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 2Gi}} # to decrypt the largest model
  signer: # has the validators' voting key, so that their replicas all vote; needs certificates (services/signer/README.md)
    enabled: false
    perOperator: true
    disk: {setting: VOTE_LOG_FILE, file: votes.sqlite, size: 1Gi} # never delete it
  aggregator:
    perOperator: true
    disk: {setting: DATA_DIR, file: table, size: 1Gi, perReplica: true}

# The operator's own Apache Kafka broker, at RELEASE-kafka:9092, with a Job that creates its topics. It needs the
# gateway. It has no logins and relies on the network policy, so use a cluster that enforces policies.
# `resources` overrides its requests (200m, 512Mi) and its limit (1Gi), also in a test network. Its heap has 512 MiB.
# As a service does, it takes `storageClassName`, `existingClaim`, `podAnnotations`, `initContainers` and `extra…`.
kafka: {enabled: false, image: "apache/kafka:4.3.1", size: 10Gi, resources: {}}

# The disk for the base models in `settings.BASES`, which a Job downloads: {size: 40Gi, accessMode: ReadWriteOnce,
# storageClassName: ""}. Such a disk keeps all evaluators on one node, and ReadWriteMany lifts that. The Job takes
# HF_TOKEN, HF_ENDPOINT or a proxy from `extraEnv`.
baseDisk: {}

storageClassName: "" # of all disks without their own; empty: the cluster's default
terminationGracePeriodSeconds: 30 # a service drains for 8 seconds

# ---- the cluster

gateway: # with a domain, an Ingress with TLS or an HTTPRoute leads to the public port of the operator's gateway
  domain: ""
  issuer: "" # for an Ingress: a ClusterIssuer of cert-manager, which obtains the certificate
  tlsSecret: "" # or the Secret with your own certificate
  ingressClassName: "" # empty: the cluster's default
  parentRefs: [] # for an HTTPRoute instead: [{name: public, namespace: ingress, sectionName: https}]
  # Of the HTTPRoute, for long polls and large files; empty if the controller has no timeouts. Traefik ignores it, and
  # ends an upload after its entry point's `transport.respondingTimeouts.readTimeout`, which is 60 s by default.
  requestTimeout: 10m
  annotations: {}

website: # the same for the portal at / and the relayer at /relayer
  enabled: false
  domain: ""
  issuer: ""
  tlsSecret: ""
  ingressClassName: ""
  parentRefs: []
  requestTimeout: 10m
  annotations: {}
  proxyImage: "caddy:2.11"

networkPolicy:
  enabled: true
  # Allowed egress, besides other services and DNS. List your RPC nodes, and port 443 for the gateways of other
  # operators, to block everything else.
  egress: [{}]
  # Allowed readers of the metrics, besides the release's own pods. That port is also the API of the store and the
  # gateway's private one, so narrow this on a shared cluster. The portal, the relayer and the gateway's 9108 are public.
  metricsFrom: [{namespaceSelector: {}}]
podDisruptionBudget: {enabled: true, maxUnavailable: 1}

monitoring: # for the Prometheus operator, and a Grafana that looks for ConfigMaps
  serviceMonitor: {enabled: false, interval: 30s, labels: {}}
  prometheusRule: {enabled: false, labels: {}, runbooksUrl: ""} # https://WEBSITE/docs/guides/runbooks.html
  dashboards: {enabled: false, labels: {grafana_dashboard: "1"}}

# ---- a whole network, for tests: its chain, Kafka, contracts and keys are worth nothing

testnet:
  enabled: false
  operators: 3 # registered at the first install, so an upgrade cannot change it
  contributor: false # a Job that publishes the example project, wins a reward, and funds an account for you
  addMarket: "" # "0.13.0" gives an older network that market, once all of its operators have upgraded
  chain:
    blockSeconds: 4
    maxOutageDays: 30 # MAX_OUTAGE_DAYS: raise it to start a chain that was off for longer
    blocksSize: 20Gi # the chain's disk; you can raise it later if its storage class can expand volumes
    storageClassName: ""
    existingClaim: "" # for that disk
    image: "ghcr.io/foundry-rs/foundry:v1.7.1" # anvil and its disk, for networks that 0.5.0 or earlier installed
    size: 1Gi
  kafka: {image: "apache/kafka:4.3.1", size: 4Gi}
