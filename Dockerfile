# Builds the images of compose.yaml from the source. `make image` builds the node's image with your own toolchain instead.

# Both must have the same Debian release, because the program uses its libraries.
ARG RUST_IMAGE=docker.io/library/rust:1.95-bookworm
ARG DEBIAN_IMAGE=docker.io/library/debian:bookworm-slim

FROM ${RUST_IMAGE} AS build
# Path of a compiled muster in RUST_IMAGE. With it, nothing is compiled.
ARG PROGRAM=
RUN [ -n "$PROGRAM" ] || { apt-get update && apt-get install --yes --no-install-recommends libclang-dev; }
WORKDIR /source
COPY . .
RUN { [ -n "$PROGRAM" ] || tools/with-rocksdb --from-source cargo build --locked --release --package muster; } && \
    tools/image-files /image "${PROGRAM:-target/release/muster}" && \
    rm -rf target

FROM ${DEBIAN_IMAGE} AS admin
RUN command -v age-keygen || \
    { apt-get update && apt-get install --yes --no-install-recommends age && rm -rf /var/lib/apt/lists/*; }
COPY --from=build /image/usr/bin/muster /usr/bin/
COPY deploy/admin.sh deploy/secrets.sh /opt/muster/
WORKDIR /state
ENTRYPOINT ["bash", "/opt/muster/admin.sh"]
CMD ["setup"]

# The same settings as in deploy/Dockerfile.
FROM scratch AS node
COPY --from=build /image /
USER 10001:10001
EXPOSE 1514/tcp 1514/udp 1515 1516 1517 55000
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["muster", "health"]
ENTRYPOINT ["muster"]
CMD ["serve", "--config", "/etc/muster/muster.toml"]
