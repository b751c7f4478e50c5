# A whole network in one namespace, for tests: helm install testnet . -f values-testnet.yaml
# It requests less than one core, so it fits on a two-core node beside the control plane (docs/guides/test-networks.md).
testnet: {enabled: true, contributor: true}
engines: [float32, exact]

operators: # `testnet.operators` shortens or continues this list
  "1": {existingSecret: "{{ .Release.Name }}-operator-1"}
  "2": {existingSecret: "{{ .Release.Name }}-operator-2"}
  "3": {existingSecret: "{{ .Release.Name }}-operator-3"}

settings:
  KAFKA_BOOTSTRAP_SERVERS: "{{ .Release.Name }}-kafka:9092"
  ETH_RPC_URLS: "http://{{ .Release.Name }}-chain:8545"
  DEPLOYMENT_FILE: {configMap: "{{ .Release.Name }}-deployment", key: deployment.json}
  IPFS_API_URL: "http://{{ .Release.Name }}-store:9100"
  GATEWAY_URL: "http://{{ .Release.Name }}-gateway:9100"
  OPERATORS: {configMap: "{{ .Release.Name }}-sites", key: site-1}
  PEER_NETWORKS: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7 # all gateways are in the cluster
  EVALUATOR_URL: "tcp:{{ .Release.Name }}-evaluator:9100"

serviceDefaults:
  resources: &small {requests: {cpu: 25m, memory: 128Mi}}

services:
  indexer: {enabled: true, settings: {CONFIRMATIONS: "0"}}
  notifier: {enabled: true}
  portal:
    enabled: true
    resources: *small
    settings: # the public ports are those that the notes forward
      PUBLIC_UPLOAD_URL: http://127.0.0.1:9108
      PUBLIC_RELAYER_URLS: http://127.0.0.1:9111
      RELAYER_URLS: "http://{{ .Release.Name }}-relayer:9100"
  gateway: {enabled: true, resources: *small}
  relayer:
    enabled: true
    resources: *small
    disk: {size: 1Gi}
    settings:
      RELAYER_KEY_FILE: {secret: "{{ .Release.Name }}-relayer", key: key.json}
      RELAYER_KEY_PASSWORD: {secret: "{{ .Release.Name }}-relayer", key: password}
      MAX_BONDS: ETH=100
      DAILY_GAS_BUDGET: 10 ETH
  relayer-evaluator: {resources: *small}
  store: {enabled: true, disk: {size: 4Gi}}
  evaluator: {resources: {requests: {cpu: 100m, memory: 256Mi}}}
  performer:
    resources: *small
    settings: {SWEEP_SECONDS: "5", KEEPER_SWEEP_BLOCKS: "5"}
  validator: {resources: *small}
  aggregator: {settings: {TAKEOVER_BLOCKS: "3"}}
