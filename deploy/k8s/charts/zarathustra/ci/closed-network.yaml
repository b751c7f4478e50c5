networkPolicy:
  egress:
    - {to: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [{port: 8545}]} # your RPC nodes
    - {ports: [{port: 443}]} # the gateways of other operators
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
