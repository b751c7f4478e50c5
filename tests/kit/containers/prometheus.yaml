# A Prometheus that scrapes every service of the release `testnet`.
apiVersion: v1
kind: Service
metadata: {name: scraped}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/instance: testnet}
  ports: [{port: 9100, targetPort: http}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: prometheus}
data:
  prometheus.yml: |
    global: {scrape_interval: 10s}
    scrape_configs: [{job_name: zarathustra, dns_sd_configs: [{names: [scraped], type: A, port: 9100, refresh_interval: 10s}]}]
---
apiVersion: v1
kind: Pod
metadata: {name: prometheus}
spec:
  securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: prometheus
      image: prom/prometheus:v3.17.1
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: configuration, mountPath: /etc/prometheus}]
  volumes: [{name: configuration, configMap: {name: prometheus}}]
