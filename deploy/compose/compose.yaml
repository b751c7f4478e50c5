# An operator's compose project. Its profiles can be combined:
#   operator    your operator on an existing network; first fill in .env (docs/guides/operator.md)
#   monitoring  Prometheus and Grafana
#   torch       builds the 4 GB image for the engines `cpu` and `cuda`; select it with EVALUATOR_IMAGE
#   demo        a whole test network. Prefer compose.yaml at the repository's root, which runs these services as a
#               separate project: here, `down --volumes` can also delete your slashing-protection database.
#
#   docker compose --profile operator --profile monitoring up --build --detach
name: zarathustra

x-logs: &logs {driver: json-file, options: {max-size: 20m, max-file: "5"}} # Docker's default fills the disk

x-own: &own # our containers: no privileges, and read-only except for /tmp and volumes
  image: ${RUNTIME_IMAGE:-zarathustra:0.4.0.dev0}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]
  networks: [default, scoring]
  restart: unless-stopped # SIGTERM gives status 0, so `on-failure` would not restart it after a reboot
  stop_grace_period: 30s
  logging: *logs
  healthcheck: # only for reporting: a hung service exits by itself, and Docker restarts it
    test:
      - CMD
      - python
      - -ISc
      - import urllib.request; urllib.request.urlopen("http://127.0.0.1:9100/readyz", timeout=10)
    interval: 30s
    start_period: 5m
    start_interval: 5s

x-job: &job # runs once, at each `up`
  <<: *own
  restart: on-failure:3
  healthcheck: {disable: true}

x-built: &built {image: {condition: service_completed_successfully}}

x-evaluator: &evaluator
  <<: *own
  image: ${EVALUATOR_IMAGE:-${RUNTIME_IMAGE:-zarathustra:0.4.0.dev0}}
  depends_on: *built
  command: [services.evaluator]
  environment: # never the whole .env: it has secrets, and untrusted models run here
    HTTP_LISTEN: "0.0.0.0:9100"
    EVALUATOR_SOCKET: ""
    SCORE_SECONDS: ${SCORE_SECONDS:-}
    WORKERS: ${WORKERS:-}
    PEERS: "" # one evaluator; it cannot reach any other
    CUDA: ${CUDA:-}
    LARGE: ${LARGE:-}
    MAX_WAITING: ${MAX_WAITING:-}
    LOG_LEVEL: ${LOG_LEVEL:-}
  networks: [scoring]

x-demo: &demo # services of the demo start once its contracts are deployed
  <<: *own
  profiles: [demo]
  depends_on: {founding: {condition: service_completed_successfully}}
  volumes: ["network:/run/zarathustra:ro"]

x-demo-settings: &demo-settings
  HTTP_LISTEN: "0.0.0.0:9100"
  NODE_API_LISTEN: "0.0.0.0:9110"
  KAFKA_BOOTSTRAP_SERVERS: kafka:9092
  ETH_RPC_URLS: http://chain:8545
  DEPLOYMENT_FILE: /run/zarathustra/deployment.json
  IPFS_API_URL: http://ipfs:5001
  EVALUATOR_URL: tcp:demo-evaluator:9100
  OPERATOR_KEY_FILE: /run/operator/development-signing.json
  OPERATOR_KEY_PASSWORD_FILE: /run/operator/development-password

# Each operator of the demo has a folder for its keys, votes and data.
x-operator-1: &operator-1
  - network:/run/zarathustra:ro
  - {type: volume, source: network, target: /run/operator, volume: {subpath: operator-1}}
x-operator-2: &operator-2
  - network:/run/zarathustra:ro
  - {type: volume, source: network, target: /run/operator, volume: {subpath: operator-2}}
x-operator-3: &operator-3
  - network:/run/zarathustra:ro
  - {type: volume, source: network, target: /run/operator, volume: {subpath: operator-3}}

x-operator: &operator
  <<: *own
  profiles: [operator]
  user: "${KEYS_UID:-10001}:10001" # the owner of the files in KEYS
  env_file: [{path: "${ENV_FILE:-.env}", required: false}] # the other profiles need none
  depends_on: [evaluator]
  volumes: ["${KEYS:-./keys}:/run/zarathustra:ro,z"] # z: lets containers read it under SELinux

x-operator-settings: &operator-settings
  HTTP_LISTEN: "0.0.0.0:9100"
  NODE_API_LISTEN: "0.0.0.0:9110"
  DEPLOYMENT_FILE: /run/zarathustra/deployment.json
  EVALUATOR_URL: tcp:evaluator:9100
  OPERATOR_KEY_FILE: /run/zarathustra/signing.json
  OPERATOR_KEY_PASSWORD_FILE: /run/zarathustra/password

services:
  # ---- images. Each has one builder, because builds that write the same tag fail.

  image:
    <<: *job
    profiles: [demo, operator]
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, target: runtime}
    command: [zarathustra.cli, --version]

  torch-image:
    <<: *job
    profiles: [torch]
    image: ${EVALUATOR_IMAGE:-zarathustra-evaluator:0.4.0.dev0}
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, target: evaluator}
    command: [zarathustra.cli, --version]

  # ---- demo: chain, Kafka and IPFS

  chain:
    profiles: [demo]
    image: ghcr.io/foundry-rs/foundry:v1.7.1
    restart: unless-stopped
    logging: *logs
    entrypoint: [anvil]
    command: # its state is written when it stops, and every ten seconds
      - --host=0.0.0.0
      - --block-time=1
      - --slots-in-an-epoch=1
      - --hardfork=prague
      - --state=/tmp/chain.json
      - --state-interval=10
      - --prune-history=256 # by default, it writes gigabytes of old states to disk
      - --quiet
    ports: ["127.0.0.1:8545:8545"]
    volumes: ["chain:/tmp"] # a volume takes the mode of its folder, and the image's user can write to this one

  kafka:
    profiles: [demo]
    image: apache/kafka:4.3.1
    restart: unless-stopped
    logging: *logs
    environment:
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,HOST://:9094
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,HOST://127.0.0.1:9094
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_HEAP_OPTS: -Xms128m -Xmx512m
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1" # leases need it: without one, nobody votes or posts
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
    ports: ["127.0.0.1:9094:9094"]
    volumes: ["kafka:/var/lib/kafka/data"]

  ipfs:
    profiles: [demo]
    image: ipfs/kubo:v0.42.0
    restart: unless-stopped
    logging: *logs
    command: [daemon, --migrate=true, --offline] # it joins no network
    ports: ["127.0.0.1:5001:5001"]
    volumes: ["ipfs:/data/ipfs"]

  founding: # contracts, operators, topics; does nothing if they exist
    <<: *job
    profiles: [demo]
    depends_on:
      <<: *built
      chain: {condition: service_started}
      kafka: {condition: service_started}
      ipfs: {condition: service_started}
    command:
      - devnet.testnet
      - --rpc-url=http://chain:8545
      - --bootstrap-servers=kafka:9092
      - --ipfs-url=http://127.0.0.1:5001
      - --upload-url=http://127.0.0.1:9108
      - --directory=/var/lib/zarathustra
    volumes: ["network:/var/lib/zarathustra"]

  # ---- demo: the network's services

  indexer:
    <<: *demo
    command: [services.indexer]
    environment: {<<: *demo-settings, CONFIRMATIONS: "0"}

  notifier: # it has no receivers; the dashboard "Market" shows its metrics
    <<: *demo
    command: [services.notifier]
    environment: *demo-settings

  portal:
    <<: *demo
    command: [services.portal]
    environment:
      <<: *demo-settings
      DATABASE_URL: sqlite:////tmp/portal.sqlite # it reads the bus again after a start
      PUBLIC_UPLOAD_URL: http://127.0.0.1:9108
    ports: ["127.0.0.1:9107:9100"]

  dropbox: # the upload service, for competitions and for contributors who have no IPFS node
    <<: *demo
    command: [services.dropbox]
    environment: *demo-settings
    ports: ["127.0.0.1:9108:9100"]

  demo-evaluator:
    <<: *evaluator
    profiles: [demo]

  performer-1: &performer
    <<: *demo
    command: [services.performer]
    environment:
      <<: *demo-settings
      FORMATS: evaluator/2,evaluator/3,evaluator/4,float32,architecture/2
      KEEPER_KEY_FILE: /run/operator/development-keeper.json
      KEEPER_KEY_PASSWORD_FILE: /run/operator/development-password
      KEEPER_SWEEP_BLOCKS: "5"
      SWEEP_SECONDS: "5"
    volumes: *operator-1
  performer-2: {<<: *performer, volumes: *operator-2}
  performer-3: {<<: *performer, volumes: *operator-3}

  validator-1: &validator
    <<: *demo
    command: [services.validator]
    environment:
      <<: *demo-settings
      BLS_KEY_FILE: /run/operator/development-voting.json
      BLS_KEY_PASSWORD_FILE: /run/operator/development-password
      VOTE_LOG_FILE: /run/operator/votes.sqlite
    volumes: *operator-1
  validator-2: {<<: *validator, volumes: *operator-2}
  validator-3: {<<: *validator, volumes: *operator-3}

  aggregator-1: # one is enough, and need not wait for another's turn
    <<: *demo
    command: [services.aggregator]
    environment: {<<: *demo-settings, DATA_DIR: /run/operator/aggregator, TAKEOVER_BLOCKS: "0", COLLECT_BLOCKS: "0"}
    volumes: *operator-1

  # ---- operator

  evaluator:
    <<: *evaluator
    profiles: [operator]

  performer:
    <<: *operator
    command: [services.performer]
    environment: *operator-settings

  validator:
    <<: *operator
    command: [services.validator]
    environment:
      <<: *operator-settings
      BLS_KEY_FILE: /run/zarathustra/voting.json
      BLS_KEY_PASSWORD_FILE: /run/zarathustra/password
      VOTE_LOG_FILE: /var/lib/zarathustra/votes.sqlite
    volumes: ["${KEYS:-./keys}:/run/zarathustra:ro,z", "votes:/var/lib/zarathustra"]

  aggregator:
    <<: *operator
    command: [services.aggregator]
    environment: {<<: *operator-settings, DATA_DIR: /var/lib/zarathustra/table}
    volumes: ["${KEYS:-./keys}:/run/zarathustra:ro,z", "table:/var/lib/zarathustra"]

  # ---- monitoring

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.9.1
    restart: unless-stopped
    logging: *logs
    networks: [default, scoring]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yml:ro,z
      - ../k8s/charts/zarathustra/monitoring/alerts.yaml:/etc/prometheus/alerts.yaml:ro,z
      - prometheus:/prometheus

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.3.1
    restart: unless-stopped
    logging: *logs
    environment: {GF_AUTH_ANONYMOUS_ENABLED: "true", GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer}
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana:/etc/grafana/provisioning:ro,z
      - ../k8s/charts/zarathustra/monitoring/dashboards:/var/lib/grafana/dashboards:ro,z

networks:
  default:
  scoring: {internal: true} # the evaluators' only network, with no route to the outside

volumes:
  network: # of the demo: deployment, keys, votes
  chain:
  kafka:
  ipfs:
  votes: # your validator's slashing-protection database: never delete it
  table:
  prometheus:
