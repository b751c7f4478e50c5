storageClassName: fast
kafka: {resources: {limits: {memory: 2Gi}}}
serviceDefaults:
  priorityClassName: operators
  podLabels: {example.org/team: staking, app.kubernetes.io/name: ignored}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms: [{matchExpressions: [{key: spot, operator: DoesNotExist}]}]
services:
  evaluator:
    runtimeClassName: gvisor
    nodeSelector: {accelerator: gpu}
    tolerations: [{key: gpu, operator: Exists, effect: NoSchedule}]
    podLabels: {example.org/team: scoring}
    podAnnotations: {example.org/team: scoring}
    resources: {limits: {nvidia.com/gpu: "1"}}
