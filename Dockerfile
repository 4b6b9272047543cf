# Builds the images of compose.yaml, from the source or from the image in MUSTER_IMAGE. tools/container-build describes the steps.

# Both must have the same Debian release, because the program uses its libraries.
ARG RUST_IMAGE=docker.io/library/rust:1.100-bookworm
ARG DEBIAN_IMAGE=docker.io/library/debian:bookworm-slim
ARG MUSTER_IMAGE=
# With MUSTER_IMAGE, the large image of Rust is not downloaded.
ARG SMALL_IMAGE=${MUSTER_IMAGE:+$DEBIAN_IMAGE}

FROM ${SMALL_IMAGE:-$RUST_IMAGE} AS outline
ARG MUSTER_IMAGE
COPY . /source
RUN bash /source/tools/container-build outline

FROM ${SMALL_IMAGE:-$RUST_IMAGE} AS build
ARG MUSTER_IMAGE
RUN [ -n "$MUSTER_IMAGE" ] || { apt-get update && apt-get install --yes --no-install-recommends libclang-dev; }
WORKDIR /source
COPY --from=outline /outline/rocksdb ./
RUN bash tools/container-build rocksdb
COPY --from=outline /outline/workspace ./
RUN bash tools/container-build dependencies
COPY . .
RUN bash tools/container-build program

# The same settings as in deploy/Dockerfile.
FROM scratch AS compiled
COPY --from=build /image /
USER 10001:10001
EXPOSE 1514/tcp 1514/udp 1515 1516 1517 55000
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["muster", "health"]
ENTRYPOINT ["muster"]
CMD ["serve", "--config", "/etc/muster/muster.toml"]

FROM ${MUSTER_IMAGE:-compiled} AS node

FROM ${DEBIAN_IMAGE} AS admin
COPY --from=node /usr/bin/muster /usr/bin/
RUN muster container configure --help | grep -q backup-key || { echo "MUSTER_IMAGE does not work, or is older than this clone" >&2; exit 1; }
COPY deploy/admin.sh deploy/secrets.sh /opt/muster/
WORKDIR /state
ENTRYPOINT ["bash", "/opt/muster/admin.sh"]
CMD ["setup"]
