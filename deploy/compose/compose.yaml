# An operator's compose project. Its profiles can be combined:
#   operator    your operator on an existing network; first fill in .env (docs/guides/operator.md)
#   site        its own Kafka broker, content store and gateway; leave it out on a shared Kafka cluster
#   tls         a proxy with a certificate for GATEWAY_DOMAIN, in front of that gateway
#   relayer     a relayer, which lets people enter competitions for free (docs/guides/relayer.md)
#   monitoring  Prometheus, Grafana, and Alertmanager, which sends alerts to ALERT_WEBHOOK_URL
#   torch       builds the 4 GB image for the engines `cpu` and `cuda`; select it with EVALUATOR_IMAGE
#   demo        a whole test network. Prefer compose.yaml at the repository's root, which runs these services as a
#               separate project: here, `down --volumes` can also delete your slashing-protection database.
#
#   docker compose --profile operator --profile site --profile monitoring up --build --detach
name: zarathustra

x-logs: &logs {driver: json-file, options: {max-size: 20m, max-file: "5"}} # Docker's default fills the disk

x-own: &own # our containers: no privileges, and read-only except for /tmp and volumes
  image: ${RUNTIME_IMAGE:-zarathustra:0.13.0.dev0}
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
      - bash # the image has no curl, and starting Python costs as much CPU time as the idle service
      - -c
      - |
        exec 3<>/dev/tcp/127.0.0.1/9100 || exit 1
        printf 'GET /readyz HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n' >&3
        read -r -d '' -t 10 response <&3
        echo "$$response"
        [[ $$response == HTTP/1.?' 200 '* ]]
    interval: 1m
    retries: 2
    start_period: 5m
    start_interval: 5s

x-job: &job # runs once, at each `up`
  <<: *own
  restart: on-failure:3
  healthcheck: {disable: true}

x-built: &built {image: {condition: service_completed_successfully}}

x-evaluator: &evaluator
  <<: *own
  image: ${EVALUATOR_IMAGE:-${RUNTIME_IMAGE:-zarathustra:0.13.0.dev0}}
  depends_on:
    <<: *built
    bases: {condition: service_completed_successfully, required: false} # other projects need not wait for the Hub
  command: [services.evaluator]
  environment: # never the whole .env: it has secrets, and untrusted models run here
    HTTP_LISTEN: "0.0.0.0:9100"
    EVALUATOR_SOCKET: ""
    SCORE_SECONDS: ${SCORE_SECONDS:-}
    WORKERS: ${WORKERS:-}
    PEERS: "" # one evaluator; it cannot reach any other
    CUDA: ${CUDA:-}
    LARGE: ${LARGE:-}
    BASES: ${BASES:-}
    BASES_FOLDER: /var/lib/zarathustra/bases
    MAX_TFLOP: ${MAX_TFLOP:-}
    MAX_WAITING: ${MAX_WAITING:-}
    LOG_LEVEL: ${LOG_LEVEL:-}
  networks: [scoring]
  volumes: ["bases:/var/lib/zarathustra:ro"]

x-kafka: &kafka
  image: apache/kafka:4.3.1
  restart: unless-stopped
  logging: *logs

x-kafka-settings: &kafka-settings # one broker without logins; each also needs KAFKA_ADVERTISED_LISTENERS
  KAFKA_NODE_ID: "1"
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_LOG_DIRS: /var/lib/kafka/data
  KAFKA_HEAP_OPTS: -Xms128m -Xmx512m
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
  KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1" # leases need it: without one, nobody votes or posts
  KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
  KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
  # Log only to the console. The image's Log4j configuration writes hourly files that nothing deletes.
  KAFKA_LOG4J_OPTS: -Dlog4j2.level=INFO
  KAFKA_GC_LOG_OPTS: -Xlog:gc=off
  # These lower the CPU time of an idle broker.
  KAFKA_JVM_PERFORMANCE_OPTS: -XX:+UseSerialGC -XX:TieredStopAtLevel=1
  KAFKA_METADATA_MAX_IDLE_INTERVAL_MS: "0" # otherwise it writes an empty record twice a second
  KAFKA_NUM_NETWORK_THREADS: "2"
  KAFKA_NUM_IO_THREADS: "4"
  KAFKA_BACKGROUND_THREADS: "2"

x-store: &store
  <<: *own
  depends_on: *built
  command: [services.store]
  networks: [default]
  environment:
    HTTP_LISTEN: "0.0.0.0:9100"
    DATA_DIR: /var/lib/zarathustra/store
    QUOTA_BYTES: ${QUOTA_BYTES:-}
    MIN_FREE_BYTES: ${MIN_FREE_BYTES:-}
    KEEP_SECONDS: ${KEEP_SECONDS:-}
    LOG_LEVEL: ${LOG_LEVEL:-}

x-demo: &demo # services of the demo start once its contracts are deployed
  <<: *own
  profiles: [demo]
  depends_on: {founding: {condition: service_completed_successfully}}
  labels: {add-market: "${ADD_MARKET:-}"} # a change restarts the container, which then reads the new deployment
  volumes: ["network:/run/zarathustra:ro"]

x-demo-settings: &demo-settings
  HTTP_LISTEN: "0.0.0.0:9100"
  NODE_API_LISTEN: "0.0.0.0:9110"
  ETH_RPC_URLS: http://chain:8545
  DEPLOYMENT_FILE: /run/zarathustra/deployment.json
  EVALUATOR_URL: tcp:demo-evaluator:9100
  OPERATOR_KEY_FILE: /run/operator/development-signing.json
  OPERATOR_KEY_PASSWORD_FILE: /run/operator/development-password

# Each operator of the demo has its own site: a Kafka broker, a store and a gateway. The first site's store is Kubo.
x-site-1: &site-1
  <<: *demo-settings
  KAFKA_BOOTSTRAP_SERVERS: kafka:9092
  IPFS_API_URL: http://ipfs:5001
  GATEWAY_URL: http://gateway-1:9100
x-site-2: &site-2
  <<: *demo-settings
  KAFKA_BOOTSTRAP_SERVERS: kafka-2:9092
  IPFS_API_URL: http://store-2:9100
  GATEWAY_URL: http://gateway-2:9100
x-site-3: &site-3
  <<: *demo-settings
  KAFKA_BOOTSTRAP_SERVERS: kafka-3:9092
  IPFS_API_URL: http://store-3:9100
  GATEWAY_URL: http://gateway-3:9100

x-demo-gateway: &demo-gateway
  TMPDIR: /var/lib/zarathustra
  PUBLIC_LISTEN: "0.0.0.0:9108"
  PEER_NETWORKS: &private 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7 # Docker's networks
x-demo-performer: &demo-performer
  FORMATS: evaluator/2,evaluator/3,evaluator/4,evaluator/5,evaluator/6,evaluator/7,evaluator/8,evaluator/9,evaluator/10,evaluator/11,evaluator/12,float32,architecture/2,architecture/3,architecture/4,architecture/5,architecture/6,evaluator/13,evaluator/14
  KEEPER_KEY_FILE: /run/operator/development-keeper.json
  KEEPER_KEY_PASSWORD_FILE: /run/operator/development-password
  KEEPER_SWEEP_BLOCKS: "5"
  SWEEP_SECONDS: "1" # the block time: only the first site has an indexer
x-demo-validator: &demo-validator
  BLS_KEY_FILE: /run/operator/development-voting.json
  BLS_KEY_PASSWORD_FILE: /run/operator/development-password
  VOTE_LOG_FILE: /run/operator/votes.sqlite
x-demo-aggregator: &demo-aggregator {DATA_DIR: /run/operator/aggregator, TAKEOVER_BLOCKS: "3"}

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
  depends_on:
    evaluator: {condition: service_started}
    topics: {condition: service_completed_successfully, required: false} # with the profile `site`
  volumes: ["${KEYS:-./keys}:/run/zarathustra:ro,z"] # z: lets containers read it under SELinux

# The env file has these secrets, which are for `alert-sender` and `bases`.
x-no-webhook: &no-webhook {ALERT_WEBHOOK_URL: "", HF_TOKEN: ""}

x-operator-settings: &operator-settings
  <<: *no-webhook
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
    profiles: [demo, operator, site, relayer]
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, target: runtime}
    command: [zarathustra.cli, --version]

  torch-image:
    <<: *job
    profiles: [torch]
    image: ${EVALUATOR_IMAGE:-zarathustra-evaluator:0.13.0.dev0}
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, target: evaluator}
    command: [zarathustra.cli, --version]

  bases: # downloads, verifies and prepares the base models in BASES, because the evaluators have no network
    <<: *job
    profiles: [demo, operator, relayer]
    depends_on: *built
    command: [zarathustra.cli, base, add]
    environment:
      BASES: ${BASES:-}
      BASES_FOLDER: /var/lib/zarathustra/bases
      HF_HOME: /tmp/huggingface
      HF_ENDPOINT: ${HF_ENDPOINT:-https://huggingface.co}
      HF_TOKEN: ${HF_TOKEN:-}
    networks: [default]
    volumes: ["bases:/var/lib/zarathustra"]

  # ---- demo: chain, brokers and stores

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
    networks: [default, relaying]
    ports: ["127.0.0.1:8545:8545"]
    volumes: ["chain:/tmp"] # a volume takes the mode of its folder, and the image's user can write to this one

  kafka:
    <<: *kafka
    profiles: [demo]
    environment:
      <<: *kafka-settings
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,HOST://:9094
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,HOST://127.0.0.1:9094
    ports: ["127.0.0.1:9094:9094"]
    volumes: ["kafka:/var/lib/kafka/data"]
  kafka-2:
    <<: *kafka
    profiles: [demo]
    environment: {<<: *kafka-settings, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka-2:9092"}
    volumes: ["kafka-2:/var/lib/kafka/data"]
  kafka-3:
    <<: *kafka
    profiles: [demo]
    environment: {<<: *kafka-settings, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka-3:9092"}
    volumes: ["kafka-3:/var/lib/kafka/data"]

  ipfs:
    profiles: [demo]
    image: ipfs/kubo:v0.42.0 # the version whose CIDs the golden tests hold; it is offline, and only the demo uses it
    restart: unless-stopped
    logging: *logs
    command: [daemon, --migrate=true, --offline] # it joins no network
    environment:
      IPFS_PROFILE: autoconf-off # otherwise it fetches its settings from the internet, even with --offline
      IPFS_TELEMETRY: "off"
    ports: ["127.0.0.1:5001:5001"]
    volumes: ["ipfs:/data/ipfs"]
  store-2: {<<: *store, profiles: [demo], volumes: ["store-2:/var/lib/zarathustra"]}
  store-3: {<<: *store, profiles: [demo], volumes: ["store-3:/var/lib/zarathustra"]}

  founding: # contracts, operators, topics; if they exist, it only updates the network files
    <<: *job
    profiles: [demo]
    depends_on:
      <<: *built
      chain: {condition: service_started}
      kafka: {condition: service_started}
      kafka-2: {condition: service_started}
      kafka-3: {condition: service_started}
      ipfs: {condition: service_started}
    command:
      - devnet.testnet
      - --rpc-url=http://chain:8545
      - --bootstrap-servers=kafka:9092
      - --bootstrap-servers=kafka-2:9092
      - --bootstrap-servers=kafka-3:9092
      - --gateway-url=http://gateway-1:9108
      - --gateway-url=http://gateway-2:9108
      - --gateway-url=http://gateway-3:9108
      - --relayer-url=http://127.0.0.1:9111
      - --ipfs-url=http://127.0.0.1:5001
      - --upload-url=http://127.0.0.1:9108
      - --directory=/var/lib/zarathustra
      - --bases=${BASES:-}
      - --add-market=${ADD_MARKET:-}
    volumes: ["network:/var/lib/zarathustra"]

  # ---- demo: the network's services

  indexer:
    <<: *demo
    command: [services.indexer]
    environment: {<<: *site-1, CONFIRMATIONS: "0"}

  notifier: # it has no receivers; the dashboard "Market" shows its metrics
    <<: *demo
    command: [services.notifier]
    environment: *site-1

  portal:
    <<: *demo
    command: [services.portal]
    environment:
      <<: *site-1
      DATABASE_URL: sqlite:////tmp/portal.sqlite # it reads the bus again after a start
      NETWORK_FILE: /run/zarathustra/public-network.json
      RELAYER_URLS: http://demo-relayer:9100
      PEER_NETWORKS: *private
    networks: [default, relaying]
    ports: ["127.0.0.1:9107:9100"]

  demo-relayer:
    <<: *demo
    command: [services.relayer]
    networks: [relaying, relayer-scoring]
    environment:
      HTTP_LISTEN: "0.0.0.0:9100"
      ETH_RPC_URLS: http://chain:8545
      DEPLOYMENT_FILE: /run/zarathustra/deployment.json
      RELAYER_KEY_FILE: /run/relayer/development-key.json
      RELAYER_KEY_PASSWORD_FILE: /run/relayer/development-password
      DATA_DIR: /run/relayer/data
      EVALUATOR_ADDRESS: tcp:relayer-evaluator:9100
      PEER_NETWORKS: *private
      MAX_BONDS: ETH=100
      DAILY_GAS_BUDGET: 10 ETH
    ports: ["127.0.0.1:9111:9100"]
    volumes:
      - network:/run/zarathustra:ro
      - {type: volume, source: network, target: /run/relayer, volume: {subpath: relayer}}

  # ---- demo: the operators' services

  demo-evaluator:
    <<: *evaluator
    profiles: [demo]

  gateway-1: &gateway # its operator's address is known only once the network is founded
    <<: *demo
    entrypoint: [sh, -c, 'OPERATORS=$$(cat /run/zarathustra/site-$$1) exec python -m "$$0"']
    command: [services.gateway, "1"]
    networks: [default, relaying]
    environment: {<<: [*site-1, *demo-gateway]}
    volumes: ["network:/run/zarathustra:ro", "uploads:/var/lib/zarathustra"]
    ports: ["127.0.0.1:9108:9108"]
  gateway-2: {<<: *gateway, command: [services.gateway, "2"], environment: {<<: [*site-2, *demo-gateway]}, ports: []}
  gateway-3: {<<: *gateway, command: [services.gateway, "3"], environment: {<<: [*site-3, *demo-gateway]}, ports: []}

  performer-1: &performer
    <<: *demo
    command: [services.performer]
    environment: {<<: [*site-1, *demo-performer]}
    volumes: *operator-1
  performer-2: {<<: *performer, environment: {<<: [*site-2, *demo-performer]}, volumes: *operator-2}
  performer-3: {<<: *performer, environment: {<<: [*site-3, *demo-performer]}, volumes: *operator-3}

  validator-1: &validator
    <<: *demo
    command: [services.validator]
    environment: {<<: [*site-1, *demo-validator]}
    volumes: *operator-1
  validator-2: {<<: *validator, environment: {<<: [*site-2, *demo-validator]}, volumes: *operator-2}
  validator-3: {<<: *validator, environment: {<<: [*site-3, *demo-validator]}, volumes: *operator-3}

  aggregator-1: &aggregator
    <<: *demo
    command: [services.aggregator]
    environment: {<<: [*site-1, *demo-aggregator]}
    volumes: *operator-1
  aggregator-2: {<<: *aggregator, environment: {<<: [*site-2, *demo-aggregator]}, volumes: *operator-2}
  aggregator-3: {<<: *aggregator, environment: {<<: [*site-3, *demo-aggregator]}, volumes: *operator-3}

  # ---- operator

  evaluator:
    <<: *evaluator
    profiles: [operator]

  performer:
    <<: *operator
    command: [services.performer]
    environment:
      <<: *operator-settings
      SERVICE_URLS: http://performer:9100,http://validator:9100,http://aggregator:9100 # for `operator doctor`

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

  # ---- site

  broker:
    <<: *kafka
    profiles: [site]
    environment: {<<: *kafka-settings, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://broker:9092"}
    volumes: ["broker:/var/lib/kafka/data"]

  topics:
    <<: *job
    profiles: [site]
    depends_on: {<<: *built, broker: {condition: service_started}}
    entrypoint: [timeout, "600", sh, -c, 'until python -m "$$@"; do sleep 5; done', sh] # while the broker starts
    command: [zarathustra.cli, topics, --profile=single, "--operator=${OPERATORS:-}"]
    environment: {KAFKA_BOOTSTRAP_SERVERS: "broker:9092"}

  store:
    <<: *store
    profiles: [site]
    volumes: ["store:/var/lib/zarathustra"]

  gateway:
    <<: *operator
    profiles: [site]
    depends_on: {topics: {condition: service_completed_successfully}, store: {condition: service_started}}
    command: [services.gateway]
    networks: [default, web]
    environment:
      <<: *no-webhook
      HTTP_LISTEN: "0.0.0.0:9100"
      PUBLIC_LISTEN: "0.0.0.0:9108"
      DEPLOYMENT_FILE: /run/zarathustra/deployment.json
      CLIENT_ADDRESS_HEADER: ${CLIENT_ADDRESS_HEADER:-X-Forwarded-For}
      TMPDIR: /var/lib/zarathustra # /tmp is in memory
    ports: ["${GATEWAY_PORT:-127.0.0.1:9108}:9108"] # for your reverse proxy, which adds TLS and sets that header
    volumes:
      - "${KEYS:-./keys}/gateway:/run/zarathustra:ro,z" # it faces the internet, so it never sees a key
      - uploads:/var/lib/zarathustra

  proxy: # obtains and renews its certificate by itself
    profiles: [tls]
    image: caddy:2.11 # it faces the internet, so a pull must bring its latest security fixes
    dns_search: . # otherwise an absent service can resolve to another machine in the host's search domain
    read_only: true
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    security_opt: ["no-new-privileges:true"]
    tmpfs: [/config]
    restart: unless-stopped
    logging: *logs
    command: [caddy, reverse-proxy, "--from=${GATEWAY_DOMAIN:-}", "--to=gateway:9108"]
    networks: [web]
    ports: ["${HTTP_PORT:-80}:80", "${HTTPS_PORT:-443}:443"] # a second proxy on one machine needs its own IP address
    volumes: ["certificates:/data"]

  # ---- relayer. Its networks reach neither Kafka nor an operator's services.

  relayer:
    <<: *own
    profiles: [relayer]
    user: "${KEYS_UID:-10001}:10001"
    depends_on: [relayer-evaluator]
    command: [services.relayer]
    networks: [relaying, relayer-scoring]
    env_file: [{path: "${RELAYER_FOLDER:-./relayer}/relayer.env", required: false}]
    environment:
      HTTP_LISTEN: "0.0.0.0:9100"
      DEPLOYMENT_FILE: /run/zarathustra/deployment.json
      RELAYER_KEY_FILE: /run/zarathustra/key.json
      RELAYER_KEY_PASSWORD_FILE: /run/zarathustra/password
      DATA_DIR: /var/lib/zarathustra/data
      EVALUATOR_ADDRESS: tcp:relayer-evaluator:9100
      CLIENT_ADDRESS_HEADER: ${CLIENT_ADDRESS_HEADER:-X-Forwarded-For}
    ports: ["${RELAYER_PORT:-127.0.0.1:9111}:9100"]
    volumes: ["${RELAYER_FOLDER:-./relayer}:/run/zarathustra:ro,z", "relayer:/var/lib/zarathustra"]

  relayer-evaluator:
    <<: *evaluator
    profiles: [relayer, demo]
    image: ${RUNTIME_IMAGE:-zarathustra:0.13.0.dev0}
    networks: [relayer-scoring]

  # ---- monitoring

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.17.1
    dns_search: . # otherwise an absent service can resolve to another machine in the host's search domain
    restart: unless-stopped
    logging: *logs
    environment: {RUNBOOKS_URL: "${RUNBOOKS_URL:-}"}
    networks: [default, scoring, relayer-scoring]
    ports: ["${PROMETHEUS_PORT:-127.0.0.1:9090}:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yml:ro,z
      - ../k8s/charts/zarathustra/monitoring/alerts.yaml:/etc/prometheus/alerts.yaml:ro,z
      - prometheus:/prometheus

  alert-sender: # Alertmanager. The name `alertmanager` stays free for a service that you may have added.
    profiles: [monitoring]
    image: prom/alertmanager:v0.35.1
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    tmpfs: [/tmp]
    restart: unless-stopped
    logging: *logs
    entrypoint: # Docker mounts a missing file as an empty folder, which `sh` would run without an error
      - sh
      - -c
      - |
        [ ! -f "$$0" ] || exec sh "$$0" "$$@"
        echo "No alert is sent, because alertmanager.sh was missing, and Docker made a folder of that name." >&2
        echo "Replace the folder with deploy/compose/alertmanager.sh from Zarathustra's repository." >&2
        echo 'Then run your usual `up` command with `--force-recreate alert-sender`.' >&2
        exit 2
      - /etc/alertmanager/start.sh
    command: [--storage.path=/alertmanager]
    environment: {ALERT_WEBHOOK_URL: "${ALERT_WEBHOOK_URL:-}"}
    networks: [default] # it has no logins, so it publishes no port, and no evaluator can reach it
    volumes: ["./alertmanager.sh:/etc/alertmanager/start.sh:ro,z", "silences:/alertmanager"]

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.3.1
    dns_search: . # otherwise an absent service can resolve to another machine in the host's search domain
    restart: unless-stopped
    logging: *logs
    environment: # read-only and without logins, because the image's administrator has the password `admin`
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false" # the API's login
    ports: ["${GRAFANA_PORT:-127.0.0.1:3000}:3000"]
    volumes:
      - ./grafana:/etc/grafana/provisioning:ro,z
      - ../k8s/charts/zarathustra/monitoring/dashboards:/var/lib/grafana/dashboards:ro,z

networks:
  default:
  scoring: {internal: true} # the evaluators' only network, with no route to the outside
  web:
  relaying:
  relayer-scoring: {internal: true}

volumes:
  bases: # can be downloaded again
  network: # of the demo: deployment, keys, votes
  chain:
  kafka:
  kafka-2:
  kafka-3:
  ipfs:
  store-2:
  store-3:
  broker:
  store: # the files of competitions that your operator has promised to keep
  uploads: # a gateway's unfinished uploads, up to 4 GiB
  relayer: # entrants' unrevealed models: never delete it during a competition
  votes: # your validator's slashing-protection database: never delete it
  table:
  certificates:
  prometheus:
  silences:
