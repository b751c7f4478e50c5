# Two images from one file. `runtime` runs every service. `evaluator` adds torch, which only the engines `cpu` and
# `cuda` need.
#
#   docker build -f deploy/docker/Dockerfile --target runtime -t zarathustra:0.13.0.dev0 .
#
# A release pins the base by digest: --build-arg BASE=docker.io/library/python@sha256:…
ARG BASE=docker.io/library/python:3.14-slim-bookworm

# The chain of a private network. The program is statically linked.
FROM docker.io/ethereum/client-go:v1.17.12 AS geth

FROM ${BASE} AS packages
ENV PIP_NO_CACHE_DIR=1 PIP_DISABLE_PIP_VERSION_CHECK=1
RUN python3 -m venv /opt/venv
COPY locks/runtime.txt /locks/
RUN /opt/venv/bin/pip install --quiet --require-hashes --no-deps -r /locks/runtime.txt

FROM packages AS torch
# The locked torch has 5 GB, because it supports CUDA. A CPU-only lock file, and the index that has its packages,
# make the image smaller (docs/guides/operator.md).
ARG TORCH_LOCK=locks/torch.txt
ARG PIP_EXTRA_INDEX_URL=
COPY ${TORCH_LOCK} /locks/torch.txt
# Scoring never loads triton and the parts of cuDNN: 2 GB.
RUN /opt/venv/bin/pip install --quiet --require-hashes --no-deps -r /locks/torch.txt && \
    cd /opt/venv/lib/python3.14/site-packages && rm -rf triton nvidia/cudnn/lib/libcudnn_*

# The compiler of the float32 kernels stays in this stage.
FROM ${BASE} AS kernels
COPY locks/compiler.txt /locks/
RUN python3 -m pip install --quiet --no-cache-dir --require-hashes --no-deps -r /locks/compiler.txt
COPY zarathustra/scoring/float32/kernels /source/zarathustra/scoring/float32/kernels
COPY tools/kernels.py /source/tools/
RUN python3 /source/tools/kernels.py

# The manual that the portal serves. Its generator stays in this stage, which needs PyPI and npm's registry.
FROM ${BASE} AS manual
WORKDIR /source
COPY locks/manual.txt locks/
COPY tools tools
RUN python3 -m tools.manual --install
# The manual links to files all over the repository. The context has only those that Dockerfile.dockerignore lists.
COPY . .
RUN python3 -m tools.manual

# Our packages are installed, not on a path: the environment of the sandboxed worker is empty.
FROM ${BASE} AS own
COPY zarathustra /own/zarathustra
COPY --from=kernels /source/zarathustra/scoring/float32/lib /own/zarathustra/scoring/float32/lib
COPY examples/square /own/zarathustra/authoring/scaffold
COPY proto/topics.yaml /own/zarathustra/bus/topics.yaml
COPY services /own/services
# The portal builds the client wheel from these and the package.
COPY pyproject.toml LICENSE /own/services/portal/
COPY devnet /own/devnet
# Containers are read-only, so Python would otherwise compile every module at every start.
RUN python3 -m compileall -q --invalidation-mode=checked-hash /own

FROM ${BASE} AS common
ARG VERSION=0.13.0.dev0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="Zarathustra" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
ENV PATH=/opt/venv/bin:$PATH PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1
# New volumes take the owner and mode of the folder that they are mounted on. Compose's KEYS_UID needs the group's write
# permission.
RUN install -d -m 0775 -o 10001 -g 10001 /var/lib/zarathustra
WORKDIR /tmp
USER 10001:10001
STOPSIGNAL SIGTERM
ENTRYPOINT ["python", "-m"]

FROM common AS evaluator
COPY --from=torch /opt/venv /opt/venv
COPY --from=own /own /opt/venv/lib/python3.14/site-packages
CMD ["services.evaluator"]

FROM common AS runtime
COPY --from=geth /usr/local/bin/geth /usr/local/bin/geth
COPY --from=packages /opt/venv /opt/venv
COPY --from=own /own /opt/venv/lib/python3.14/site-packages
COPY --from=manual /source/services/portal/manual.zip /opt/venv/lib/python3.14/site-packages/services/portal/
CMD ["zarathustra.cli", "--help"]
