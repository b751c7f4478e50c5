# Stand-ins for third-party images, for a node without a registry. docker.py adds the programs to the build context.
ARG BASE=docker.io/library/python:3.14-slim-bookworm

FROM ${BASE} AS previous-python
RUN /opt/previous-python/bin/python3 -m venv --clear /usr/local

FROM ${BASE} AS pause
CMD ["sleep", "infinity"]

FROM ${BASE} AS anvil
COPY anvil /usr/local/bin/
USER 1000
ENTRYPOINT ["/bin/sh", "-c"]

FROM scratch AS geth
COPY geth /usr/local/bin/

FROM ${BASE} AS kafka
COPY kafka /opt/kafka
RUN install -d -o 1000 /var/lib/kafka/data && cd /opt/kafka/bin && \
    for name in kafka-storage.sh kafka-server-start.sh; do ln -s run $name; done
USER 1000
CMD ["/opt/kafka/bin/run"]

FROM ${BASE} AS kubo
COPY ipfs start_ipfs /usr/local/bin/
ENV IPFS_PATH=/data/ipfs IPFS_TELEMETRY=off
VOLUME /data/ipfs
ENTRYPOINT ["start_ipfs"]

FROM ${BASE} AS caddy
COPY caddy /usr/local/bin/
ENV XDG_CONFIG_HOME=/config XDG_DATA_HOME=/data

FROM ${BASE} AS prometheus
COPY prometheus /usr/local/bin/
RUN install -d -o 65534 /prometheus
USER 65534
# conda-forge has Prometheus 2, and Compose relies on this default of Prometheus 3.
ENTRYPOINT ["prometheus", "--enable-feature=expand-external-labels"]
CMD ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]

FROM ${BASE} AS alertmanager
COPY debian/usr/bin/prometheus-alertmanager /usr/local/bin/alertmanager
COPY debian/usr/bin/amtool /usr/local/bin/
COPY debian/usr/share/prometheus /usr/share/prometheus
RUN install -d -o 65534 /alertmanager
USER 65534
ENTRYPOINT ["alertmanager"]
