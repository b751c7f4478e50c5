# A whole test network, which ends with a paid contributor and prints how to submit a model of your own:
#
#   docker compose up --build
#
# docs/guides/test-networks.md explains it. Its services are the profile `demo` of the operators' file, in a separate
# compose project: `docker compose down --volumes` here never touches an operator's slashing-protection database.
name: zarathustra-demo

x-shared: &shared {file: deploy/compose/compose.yaml}
x-quiet: &quiet {attach: false} # `docker compose logs SERVICE` shows its output
x-ours: &ours {<<: *quiet, pull_policy: never} # the service `image` builds its image

services:
  image: {<<: *quiet, extends: {<<: *shared, service: image}, profiles: !reset []}
  bases: {<<: *ours, extends: {<<: *shared, service: bases}, profiles: !reset []}
  chain: {<<: *quiet, extends: {<<: *shared, service: chain}, profiles: !reset []}
  kafka: {<<: *quiet, extends: {<<: *shared, service: kafka}, profiles: !reset []}
  kafka-2: {<<: *quiet, extends: {<<: *shared, service: kafka-2}, profiles: !reset []}
  kafka-3: {<<: *quiet, extends: {<<: *shared, service: kafka-3}, profiles: !reset []}
  ipfs: {<<: *quiet, extends: {<<: *shared, service: ipfs}, profiles: !reset []}
  store-2: {<<: *ours, extends: {<<: *shared, service: store-2}, profiles: !reset []}
  store-3: {<<: *ours, extends: {<<: *shared, service: store-3}, profiles: !reset []}
  founding: {pull_policy: never, extends: {<<: *shared, service: founding}, profiles: !reset []}
  indexer: {<<: *ours, extends: {<<: *shared, service: indexer}, profiles: !reset []}
  notifier: {<<: *ours, extends: {<<: *shared, service: notifier}, profiles: !reset []}
  portal: {<<: *ours, extends: {<<: *shared, service: portal}, profiles: !reset []}
  demo-relayer: {<<: *ours, extends: {<<: *shared, service: demo-relayer}, profiles: !reset []}
  relayer-evaluator: {<<: *ours, extends: {<<: *shared, service: relayer-evaluator}, profiles: !reset []}
  gateway-1: {<<: *ours, extends: {<<: *shared, service: gateway-1}, profiles: !reset []}
  gateway-2: {<<: *ours, extends: {<<: *shared, service: gateway-2}, profiles: !reset []}
  gateway-3: {<<: *ours, extends: {<<: *shared, service: gateway-3}, profiles: !reset []}
  demo-evaluator: {<<: *ours, extends: {<<: *shared, service: demo-evaluator}, profiles: !reset []}
  performer-1: {<<: *ours, extends: {<<: *shared, service: performer-1}, profiles: !reset []}
  performer-2: {<<: *ours, extends: {<<: *shared, service: performer-2}, profiles: !reset []}
  performer-3: {<<: *ours, extends: {<<: *shared, service: performer-3}, profiles: !reset []}
  validator-1: {<<: *ours, extends: {<<: *shared, service: validator-1}, profiles: !reset []}
  validator-2: {<<: *ours, extends: {<<: *shared, service: validator-2}, profiles: !reset []}
  validator-3: {<<: *ours, extends: {<<: *shared, service: validator-3}, profiles: !reset []}
  aggregator-1: {<<: *ours, extends: {<<: *shared, service: aggregator-1}, profiles: !reset []}
  aggregator-2: {<<: *ours, extends: {<<: *shared, service: aggregator-2}, profiles: !reset []}
  aggregator-3: {<<: *ours, extends: {<<: *shared, service: aggregator-3}, profiles: !reset []}

  contributor: # publishes the example project, wins its first reward, and prints the next steps
    extends: {<<: *shared, service: founding}
    profiles: !reset []
    pull_policy: never
    depends_on: {founding: {condition: service_completed_successfully}}
    command:
      - devnet.contributor
      - --network=/var/lib/zarathustra/network.json
      - --ipfs-url=http://ipfs:5001
      - --guest=/var/lib/zarathustra/guest

  # With --profile monitoring
  prometheus:
    <<: *quiet
    extends: {<<: *shared, service: prometheus}
    environment: {RUNBOOKS_URL: "${RUNBOOKS_URL:-http://127.0.0.1:9107/docs/guides/runbooks.html}"} # the portal's
  alert-sender: {<<: *quiet, extends: {<<: *shared, service: alert-sender}}
  grafana: {<<: *quiet, extends: {<<: *shared, service: grafana}}

networks:
  default:
  scoring: {internal: true}
  relaying:
  relayer-scoring: {internal: true}

volumes:
  bases:
  network:
  chain:
  kafka:
  kafka-2:
  kafka-3:
  ipfs:
  store-2:
  store-3:
  uploads:
  prometheus:
  silences:
