# Turns the website into a whole network on one server, by adding a private chain and one operator.
# `zarathustra network create --chain private` copies this file into the network's folder (docs/guides/one-server.md).
# There, compose.yaml is the website's file, and compose.operator.yaml is the operators' file.
# `zarathustra network upgrade` replaces all three, so put your own changes into compose.override.yaml.

x-website: &website {file: compose.yaml}
x-public: &public ./public:/run/public:ro,z
x-founded: &founded {founding: {condition: service_completed_successfully}}
x-operator-file: &operator-file {file: compose.operator.yaml}

x-gateways: &gateways # our services bypass the proxy, so they need neither its certificate's CA nor an allowed address
  PEER_NETWORKS: ${PEER_NETWORKS}
  INTERNAL_GATEWAYS: ${URL}/gateway=http://gateway:9108

x-operator: &operator
  depends_on: *founded
  environment: {DEPLOYMENT_FILE: /run/public/deployment.json}
  volumes: [*public]

services:
  chain:
    extends: {<<: *website, service: relayer-evaluator} # for its lack of privileges
    depends_on: !reset {}
    command: [services.chain]
    mem_limit: 1g # geth builds a whole response in memory
    env_file: [chain.env]
    environment:
      DATA_DIR: /var/lib/zarathustra/chain
      CHAIN_ID: ${CHAIN_ID:?}
      FUNDED_ACCOUNTS: ${FUNDED_ACCOUNTS:?}
    networks: !override {default: {aliases: [private-chain]}, web: {}} # the alias is for Prometheus
    volumes: !override ["chain:/var/lib/zarathustra"]

  founding: # deploys the contracts and registers the operator; later, it checks them and publishes a new URL
    extends: {<<: *website, service: topics}
    depends_on: !override {chain: {condition: service_healthy}}
    entrypoint: [python, -m]
    command:
      - zarathustra.cli
      - network
      - bootstrap
      - /run
      - --url=${URL:?}
      - --chain-id=${CHAIN_ID}
      - --port=${WEB_PORT}
      - --proxies=${TRUSTED_PROXIES:-}
    environment: {LARGE: "${LARGE:-}", BASES: "${BASES:-}", MAX_TFLOP: "${MAX_TFLOP:-}"} # for the network file
    volumes: ["./public:/run/public:z", "./administrator:/run/administrator:ro,z", "./operator:/run/operator:ro,z"]

  # ---- the website

  proxy:
    environment: # `network set-address` and `network allow` write these to .env
      URL: ${URL}
      HTTP_PORT: ${HTTP_PORT}
      SITE: site${TRUSTED_PROXIES:+-behind-proxy}
      TRUSTED_PROXIES: ${TRUSTED_PROXIES:-}
      ALLOWED_RANGES: "${ALLOWED_RANGES:-0.0.0.0/0 ::/0}"
      TLS: ${CERTIFICATE_HASH:+tls /run/tls/site.pem /run/tls/site.pem}
      CERTIFICATE_HASH: ${CERTIFICATE_HASH:-} # a renewal changes it, which restarts the container
    networks: [edge]
    ports: !override ["${HTTP_PORT}:${HTTP_PORT}", "${WEB_PORT}:${WEB_PORT}"]
    volumes: ["./data/tls:/run/tls:ro,z"]

  broker:
    environment: {KAFKA_LOG_FLUSH_INTERVAL_MESSAGES: "1"} # no replica could restore what a power cut takes

  topics:
    command: [zarathustra.cli, topics, --profile=single, "--operator=${OPERATORS:?}"]

  indexer:
    depends_on: *founded
    environment: {CONFIRMATIONS: "0"} # the chain has no reorgs

  portal:
    depends_on: *founded
    environment: {<<: *gateways, PUBLIC_URL: "${URL}"}
    labels: # a change restarts the container, which then serves the new network file
      large-models: ${LARGE:-}
      bases: ${BASES:-} ${MAX_TFLOP:-}

  relayer:
    depends_on: *founded
    environment: {<<: *gateways, PUBLIC_URL: "${URL}/relayer"}

  prometheus:
    environment: {RUNBOOKS_URL: "${RUNBOOKS_URL:-${URL}/docs/guides/runbooks.html}"}
    networks: [operator-scoring]

  mirror: {profiles: [unused]} # the website shares the operator's broker and store

  # ---- the operator

  gateway:
    extends: {<<: *website, service: mirror}
    depends_on: *founded
    env_file: [operator.env]
    environment:
      MIRROR: "false"
      OPERATORS: ${OPERATORS}
      PUBLIC_LISTEN: "0.0.0.0:9108"
      PEER_NETWORKS: ${PEER_NETWORKS}
      CLIENT_ADDRESS_HEADER: X-Forwarded-For
    networks: [default, web]

  evaluator:
    extends: {<<: *operator-file, service: evaluator}
    depends_on: !override {bases: {condition: service_completed_successfully, required: false}}
    networks: !override [operator-scoring]

  performer:
    <<: *operator
    extends: {<<: *operator-file, service: performer}
    networks: !override [default, operator-scoring]

  validator:
    <<: *operator
    extends: {<<: *operator-file, service: validator}
    networks: !override [default, operator-scoring]

  aggregator:
    <<: *operator
    extends: {<<: *operator-file, service: aggregator}
    networks: !override [default]

networks:
  edge: # without IPv6 here, Docker passes all IPv6 visitors on from one IPv4 address
    enable_ipv6: ${IPV6}
    ipam: {config: [{subnet: "${IPV6_SUBNET}"}]}
  operator-scoring: {internal: true}

# All data but the bases is below this folder, so a copy of the folder is a backup, and `down --volumes` deletes nothing.
volumes:
  broker: {driver: local, driver_opts: {type: none, o: bind, device: ./data/broker}}
  certificates: {driver: local, driver_opts: {type: none, o: bind, device: ./data/certificates}}
  chain: {driver: local, driver_opts: {type: none, o: bind, device: ./data/chain}}
  mirror: {driver: local, driver_opts: {type: none, o: bind, device: ./data/mirror}}
  portal: {driver: local, driver_opts: {type: none, o: bind, device: ./data/portal}}
  relayer: {driver: local, driver_opts: {type: none, o: bind, device: ./data/relayer}}
  store: {driver: local, driver_opts: {type: none, o: bind, device: ./data/store}}
  table: {driver: local, driver_opts: {type: none, o: bind, device: ./data/table}}
  votes: {driver: local, driver_opts: {type: none, o: bind, device: ./data/votes}}
