# A network's website: the portal and a relayer, behind a TLS proxy. `zarathustra network create` copies this file into
# the website's folder, beside its settings and keys (docs/guides/open-a-network.md). There, run:
#
#   docker compose up -d

x-logs: &logs {driver: json-file, options: {max-size: 20m, max-file: "5"}} # Docker's default fills the disk

x-own: &own # our containers: no privileges, and read-only except for /tmp and volumes
  image: ${RUNTIME_IMAGE:?}
  user: "${KEYS_UID:?}:10001" # the owner of the folders that are mounted
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]
  restart: unless-stopped
  stop_grace_period: 30s
  logging: *logs
  healthcheck:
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

x-public: &public ./public:/run/public:ro,z # z: lets containers read it under SELinux
x-private: &private ./private:/run/private:ro,z
x-shared: &shared {path: shared.env, required: false} # for all services that connect to other servers
x-topics: &topics {topics: {condition: service_completed_successfully}}

x-chain: &chain
  HTTP_LISTEN: "0.0.0.0:9100"
  ETH_RPC_URLS_FILE: /run/private/rpc-urls
  DEPLOYMENT_FILE: /run/public/deployment.json

services:
  proxy:
    image: caddy:2.11 # it faces the internet, so a pull must bring its latest security fixes
    dns_search: . # otherwise an absent service can resolve to another machine in the host's search domain
    read_only: true
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    security_opt: ["no-new-privileges:true"]
    tmpfs: [/config]
    restart: unless-stopped
    logging: *logs
    command: [caddy, run, --config, /run/Caddyfile]
    environment: {DOMAIN: "${DOMAIN:?}"}
    networks: [web]
    ports: ["80:80", "443:443"]
    volumes: ["./Caddyfile:/run/Caddyfile:ro,z", "certificates:/data"]

  portal:
    <<: *own
    depends_on: *topics
    command: [services.portal]
    env_file: [*shared, portal.env]
    environment:
      <<: *chain
      KAFKA_BOOTSTRAP_SERVERS: broker:9092
      IPFS_API_URL: http://store:9100
      DATABASE_URL: sqlite:////var/lib/zarathustra/portal.sqlite
      NETWORK_FILE: /run/public/network.json
      DENYLIST_FILE: /run/private/denylist.txt
      PUBLIC_URL: https://${DOMAIN}
      RELAYER_URLS: http://relayer:9100
      CLIENT_ADDRESS_HEADER: X-Forwarded-For
    networks: [default, web]
    volumes: [*public, *private, "portal:/var/lib/zarathustra"]

  indexer:
    <<: *own
    depends_on: *topics
    command: [services.indexer]
    env_file: [*shared]
    environment: {<<: *chain, KAFKA_BOOTSTRAP_SERVERS: "broker:9092"}
    volumes: [*public, *private]

  mirror: # copies projects' files and operators' votes from their gateways, for the portal
    <<: *own
    depends_on: *topics
    command: [services.gateway]
    env_file: [*shared]
    environment:
      <<: *chain
      MIRROR: "true"
      KAFKA_BOOTSTRAP_SERVERS: broker:9092
      IPFS_API_URL: http://store:9100
      DENYLIST_FILE: /run/private/denylist.txt
      TMPDIR: /var/lib/zarathustra # /tmp is in memory
    volumes: [*public, *private, "mirror:/var/lib/zarathustra"]

  store:
    <<: *own
    command: [services.store]
    environment: {HTTP_LISTEN: "0.0.0.0:9100", DATA_DIR: /var/lib/zarathustra/store}
    volumes: ["store:/var/lib/zarathustra"]

  broker:
    image: apache/kafka:4.3.1
    restart: unless-stopped
    logging: *logs
    environment:
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker:9092
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_HEAP_OPTS: -Xms128m -Xmx512m
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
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
    volumes: ["broker:/var/lib/kafka/data"]

  topics: # runs once, at each `up`
    <<: *own
    restart: on-failure:3
    healthcheck: {disable: true}
    depends_on: [broker]
    entrypoint: [timeout, "600", sh, -c, 'until python -m "$$@"; do sleep 5; done', sh] # while the broker starts
    command: [zarathustra.cli, topics, --profile=single]
    environment: {KAFKA_BOOTSTRAP_SERVERS: "broker:9092"}

  relayer:
    <<: *own
    depends_on: [relayer-evaluator]
    command: [services.relayer]
    env_file: [*shared, relayer.env]
    environment:
      <<: *chain
      RELAYER_KEY_FILE: /run/relayer/key.json
      RELAYER_KEY_PASSWORD_FILE: /run/relayer/password
      DATA_DIR: /var/lib/zarathustra/data
      EVALUATOR_ADDRESS: tcp:relayer-evaluator:9100
      DENYLIST_FILE: /run/private/denylist.txt
      PUBLIC_URL: https://${DOMAIN}/relayer
      CLIENT_ADDRESS_HEADER: X-Forwarded-For
    networks: [web, scoring]
    volumes: [*public, *private, "./relayer:/run/relayer:ro,z", "relayer:/var/lib/zarathustra"]

  bases: # runs once, at each `up`: prepares the base models in BASES, because the evaluators have no network
    <<: *own
    restart: on-failure:3
    healthcheck: {disable: true}
    command: [zarathustra.cli, base, add]
    environment:
      BASES: ${BASES:-}
      BASES_FOLDER: /var/lib/zarathustra/bases
      HF_HOME: /tmp/huggingface
      HF_ENDPOINT: ${HF_ENDPOINT:-https://huggingface.co}
      HF_TOKEN: ${HF_TOKEN:-}
    networks: [web]
    volumes: ["bases:/var/lib/zarathustra"]

  relayer-evaluator: # runs untrusted models, so it mounts only the public base models
    <<: *own
    depends_on: {bases: {condition: service_completed_successfully, required: false}}
    command: [services.evaluator]
    environment:
      HTTP_LISTEN: "0.0.0.0:9100"
      LARGE: ${LARGE:-}
      BASES: ${BASES:-}
      BASES_FOLDER: /var/lib/zarathustra/bases
      MAX_TFLOP: ${MAX_TFLOP:-}
    networks: [scoring]
    volumes: ["bases:/var/lib/zarathustra:ro"]

  prometheus: # evaluates the alerts, if you add `monitoring` to COMPOSE_PROFILES in .env
    profiles: [monitoring]
    image: prom/prometheus:v3.17.1
    dns_search: . # otherwise an absent service can resolve to another machine in the host's search domain
    restart: unless-stopped
    logging: *logs
    environment: {RUNBOOKS_URL: "${RUNBOOKS_URL:-https://${DOMAIN}/docs/guides/runbooks.html}"}
    networks: [default, web, scoring]
    ports: ["${PROMETHEUS_PORT:-127.0.0.1:9091}:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yml:ro,z
      - ./alerts.yaml:/etc/prometheus/alerts.yaml:ro,z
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

networks:
  default: # the broker and the store have no logins, so the proxy and the relayer stay out
  web:
  scoring: {internal: true}

volumes:
  bases: # can be downloaded again
  certificates:
  prometheus:
  silences:
  portal:
  mirror:
  store:
  broker:
  relayer: # entrants' unrevealed models: never delete it during a competition
