# Values for the chart of prometheus-adapter, which exposes Prometheus metrics to Kubernetes' autoscaler. With them
# `autoscaling` by `lag` or `queue` works without KEDA. docs/guides/operator.md has the command.
rules:
  external:
    - seriesQuery: '{__name__=~"zarathustra_.+_lag_records",namespace!="",service!=""}'
      resources: {overrides: {namespace: {resource: namespace}}}
      name: {matches: "^.*$", as: zarathustra_unfinished_records}
      # Fetched or not: a service takes up to 256 records at once, most of which wait for blocks.
      metricsQuery: 'sum({__name__=~"zarathustra_.+_(lag_records|records_in_flight)",<<.LabelMatchers>>})'
    - seriesQuery: 'zarathustra_evaluator_queued_rounds{namespace!="",service!=""}'
      resources: {overrides: {namespace: {resource: namespace}}}
      metricsQuery: 'sum(<<.Series>>{<<.LabelMatchers>>})'
    - seriesQuery: 'zarathustra_performer_followed_tasks{namespace!="",service!=""}'
      resources: {overrides: {namespace: {resource: namespace}}}
      metricsQuery: 'sum(<<.Series>>{<<.LabelMatchers>>})'
