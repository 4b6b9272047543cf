# The image of a node. It has no base image and no shell. tools/container-build describes the steps of the build.

ARG RUST_IMAGE=docker.io/library/rust:1.100-bookworm

FROM scratch AS settings
# An id without files on any machine. The node stores its data in /var/lib/muster, which every user can write to.
USER 10001:10001
EXPOSE 1514/tcp 1514/udp 1515 1516 1517 55000
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["muster", "health"]
ENTRYPOINT ["muster"]
CMD ["serve", "--config", "/etc/muster/muster.toml"]

# For tools/image, whose context has a program that is already built. Docker's older builder runs all stages before the target.
FROM settings AS prebuilt
COPY . /

FROM ${RUST_IMAGE} AS outline
COPY . /source
RUN bash /source/tools/container-build outline

FROM ${RUST_IMAGE} AS build
RUN apt-get update && apt-get install --yes --no-install-recommends libclang-dev
WORKDIR /source
COPY --from=outline /outline/rocksdb ./
RUN bash tools/container-build rocksdb
COPY --from=outline /outline/workspace ./
RUN bash tools/container-build dependencies
COPY . .
RUN bash tools/container-build program

FROM settings
COPY --from=build /image /
