# One operator with its own broker, store and gateway: helm install operator . -f values-operator.yaml
# Before: create the three objects that are named here (docs/guides/operator.md), and change OPERATORS.
operators:
  main: {existingSecret: operator-main} # signing.json, voting.json, keeper.json, password

kafka: {enabled: true}

services:
  store: {enabled: true}
  gateway: {enabled: true}

settings:
  OPERATORS: "0x0000000000000000000000000000000000000001" # the address in signing.json
  ETH_RPC_URLS: {secret: chain-nodes, key: urls} # your own nodes, comma-separated
  DEPLOYMENT_FILE: {configMap: zarathustra-deployment, key: deployment.json}
  KAFKA_BOOTSTRAP_SERVERS: "{{ .Release.Name }}-kafka:9092"
  IPFS_API_URL: "http://{{ .Release.Name }}-store:9100"
  GATEWAY_URL: "http://{{ .Release.Name }}-gateway:9100"
  EVALUATOR_URL: "tcp:{{ .Release.Name }}-evaluator:9100"
