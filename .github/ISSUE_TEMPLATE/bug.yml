name: Bug
description: Something does not do what the documents say.
title: "area: what is wrong"
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        **Is it a vulnerability?** Stop here and report it in private, as SECURITY.md says.
        Remove keys, passwords, tokens and addresses of nodes with an access key in them from what you paste.
  - type: textarea
    id: observed
    attributes:
      label: What happened, and what did you expect?
      description: Name the document, the docstring or the message that made you expect it.
    validations:
      required: true
  - type: textarea
    id: reproduce
    attributes:
      label: How can it be reproduced?
      description: Commands from a clean checkout, or a failing test. `make devnet` gives a whole network.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version or commit
      placeholder: 0.13.0.dev0, or the output of `git rev-parse HEAD`
    validations:
      required: true
  - type: dropdown
    id: part
    attributes:
      label: Part
      options:
        - contracts
        - indexer
        - performer
        - evaluator
        - validator
        - aggregator
        - notifier
        - content store
        - SDK
        - command line
        - devnet, preparation, tests
        - documents
        - unknown
    validations:
      required: true
  - type: input
    id: reason
    attributes:
      label: Reason code
      description: The one word from the log, the metric, the report or the message, if there is one.
      placeholder: cid_mismatch
  - type: input
    id: environment
    attributes:
      label: Environment
      description: Operating system, kernel, processor, Python, Kafka, chain; what differs from the locked versions.
  - type: textarea
    id: logs
    attributes:
      label: Log
      description: The lines with the same `task_id`, from all services concerned.
      render: text
