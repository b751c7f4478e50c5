# What a company's cluster often needs: a mirror, a private certificate authority, an identity and a sidecar.
global: {imageRegistry: mirror.example.org, imagePullSecrets: [mirror]}
settings:
  SSL_CERT_FILE: {configMap: company-ca, key: ca.crt}
serviceDefaults:
  annotations: {reloader.stakater.com/auto: "true"}
  service: {annotations: {example.org/owner: staking}}
  serviceAccount: {create: true, annotations: {example.org/role: operator}, automountServiceAccountToken: true}
  extraEnv: [{name: OTEL_EXPORTER_OTLP_HEADERS, valueFrom: {secretKeyRef: {name: company-traces, key: headers}}}]
  extraEnvFrom: [{secretRef: {name: company-variables}}]
  extraVolumes: [{name: agent, secret: {secretName: company-agent}}]
  extraVolumeMounts: [{name: agent, mountPath: /run/agent, readOnly: true}]
  initContainers:
    - name: prepare
      image: mirror.example.org/company-agent:1
      args: [prepare]
      securityContext: &restricted {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
  extraContainers:
    - {name: agent, image: "mirror.example.org/company-agent:1", securityContext: *restricted}
services:
  validator: {disk: {existingClaim: votes}}
  store: {disk: {storageClassName: large, size: 100G}}
kafka:
  storageClassName: fast
  extraEnv: [{name: KAFKA_HEAP_OPTS, value: -Xmx768m}]
