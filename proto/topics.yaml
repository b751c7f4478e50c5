# The network's Kafka topics. `zarathustra topics` creates the missing ones; services never create these.
# Records with equal keys stay in order; records with different keys have no order. The number of a topic's partitions
# never changes, because keys would move to other partitions. To grow, add a topic with the next version.
profiles:
  production: {partitions: 12, replication: 3, min_insync_replicas: 2}
  single: {partitions: 12, replication: 1, min_insync_replicas: 1} # an operator's own broker
  test: {partitions: 3, replication: 1, min_insync_replicas: 1}

topics:
  - name: chain-events.v1
    meaning: The contract events of one network's canonical chain, and retractions after a reorg.
    key: project id
    facts: every contract event, Retracted
    producer: indexer
    consumers: [performer, notifier, portal]
    cleanup: delete
    retention_days: kept
    max_record_bytes: 262144

  - name: evaluations.v1
    meaning: A performer's evaluation in one attempt of a task, signed by the performer.
    key: task id
    facts: EvaluationProposed
    producer: performer
    consumers: [validator, aggregator, portal]
    cleanup: delete
    retention_days: 14
    max_record_bytes: 262144

  - name: attestations.v1
    meaning: An operator's vote on a proposed evaluation, or its abstention.
    key: task id
    facts: AttestationSigned, Abstained
    producer: validator
    consumers: [validator, aggregator, portal]
    cleanup: delete
    retention_days: 14
    max_record_bytes: 262144

  - name: certificates.v1
    meaning: Certificates, reports of posted certificates and stalled attempts, and evidence of conflicting votes.
    key: task id
    facts: CertificateIssued, CertificatePosted, TaskStalled, ConflictFound
    producer: aggregator
    consumers: [aggregator, notifier, portal]
    cleanup: delete
    retention_days: 14
    max_record_bytes: 262144

  - name: indexer-checkpoint.v1
    meaning: The indexer's progress, with the blocks that a reorg could still affect and their events.
    key: chain id, plus a digest for each part of a large checkpoint
    facts: Checkpoint
    producer: indexer
    consumers: [indexer, portal]
    partitions: 1 # its owner holds the lease and indexes; the other replicas stand by
    cleanup: compact
    retention_days: kept
    max_record_bytes: 1048576

# Each consumer group has one of each, named `<group>.<suffix>`. They accept larger records than most topics above,
# because a dead letter holds the original record and its reason.
group_topics:
  - suffix: retry.v1
    meaning: Records that were requeued after a temporary failure, with the time of the next delivery attempt.
    cleanup: delete
    retention_days: 14
    max_record_bytes: 1048576

  - suffix: dlq.v1
    meaning: Dead letters, with reason, number of delivery attempts and source offset.
    cleanup: delete
    retention_days: 30
    max_record_bytes: 1048576

  - suffix: lease.v1
    meaning: Leader election for the operator's key, and the leader's votes, which the next leader reads.
    partitions: 1 # its owner holds the lease; the other replicas stand by
    cleanup: delete
    retention_days: 3 # twice as long as a task can be open
    max_record_bytes: 1048576
