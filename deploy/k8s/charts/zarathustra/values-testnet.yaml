# A whole network in one namespace, for tests: helm install testnet . -f values-testnet.yaml
testnet: {enabled: true}

operators:
  "1": {existingSecret: "{{ .Release.Name }}-operator-1"}
  "2": {existingSecret: "{{ .Release.Name }}-operator-2"}
  "3": {existingSecret: "{{ .Release.Name }}-operator-3"}

settings:
  KAFKA_BOOTSTRAP_SERVERS: "{{ .Release.Name }}-kafka:9092"
  ETH_RPC_URLS: "http://{{ .Release.Name }}-chain:8545"
  DEPLOYMENT_FILE: {configMap: "{{ .Release.Name }}-deployment", key: deployment.json}
  IPFS_API_URL: "http://{{ .Release.Name }}-store:9100"
  EVALUATOR_URL: "tcp:{{ .Release.Name }}-evaluator:9100"

services:
  indexer: {enabled: true, settings: {CONFIRMATIONS: "0"}}
  notifier: {enabled: true}
  portal: {enabled: true}
  dropbox: {enabled: true}
  store: {enabled: true, disk: {size: 4Gi}}
  performer: {settings: {FORMATS: "evaluator/2,evaluator/3,float32", SWEEP_SECONDS: "5", KEEPER_SWEEP_BLOCKS: "5"}}
  aggregator: {settings: {COLLECT_BLOCKS: "0", TAKEOVER_BLOCKS: "3"}}
