# An operator on a cluster that it shares with others, with an IPFS node and without a gateway.
kafka: {enabled: false}
services:
  store: {enabled: false}
  gateway: {enabled: false}
settings:
  KAFKA_BOOTSTRAP_SERVERS: kafka.example.org:9092
  IPFS_API_URL: http://ipfs.example.org:5001
  GATEWAY_URL: ""
