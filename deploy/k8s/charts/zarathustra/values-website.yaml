# A network's website, with the portal and a relayer:
#   helm install website . -f values-website.yaml --set website.domain=…
# First create the objects that are named here (docs/guides/open-a-network.md#run-the-website-on-kubernetes).
website: {enabled: true}

kafka: {enabled: true}

services:
  portal:
    enabled: true
    settings:
      NETWORK_FILE: {configMap: network, key: network.json}
      PUBLIC_URL: "https://{{ .Values.website.domain }}"
      RELAYER_URLS: "http://{{ .Release.Name }}-relayer:9100"
      IPFS_API_URL: &store "http://{{ .Release.Name }}-store:9100"
  relayer:
    enabled: true
    settings:
      RELAYER_KEY_FILE: {secret: relayer, key: key.json}
      RELAYER_KEY_PASSWORD: {secret: relayer, key: password}
      PUBLIC_URL: "https://{{ .Values.website.domain }}/relayer"
  gateway: # copies projects' files and operators' votes for the portal, and is not exposed
    enabled: true
    settings: {MIRROR: "true", IPFS_API_URL: *store}
  indexer: {enabled: true}
  store: {enabled: true}
  evaluator: {enabled: false}
  performer: {enabled: false}
  validator: {enabled: false}
  aggregator: {enabled: false}

settings:
  ETH_RPC_URLS: {secret: chain-nodes, key: urls}
  DEPLOYMENT_FILE: {configMap: network, key: deployment.json}
  DENYLIST_FILE: {configMap: denylist, key: denylist.txt}
  KAFKA_BOOTSTRAP_SERVERS: "{{ .Release.Name }}-kafka:9092"
