# Builds the image from the source, with Docker, Podman or Buildah: docker build -t kvd .
# The image is laid out like etcd's, and has no shell.
ARG BASE=debian:12-slim

FROM ${BASE} AS build
WORKDIR /kvd
COPY scripts/install-deps.sh scripts/
RUN scripts/install-deps.sh image
COPY . .
# A compiler needs up to 2 GB of memory. The default is one for each core.
ARG JOBS
RUN scripts/fetch-openssl.sh /openssl \
 && cmake --preset release -DKVD_STATIC=ON -DKVD_OPENSSL=/openssl -DKVD_BUILD_TESTS=OFF \
 && cmake --build build/release -j "${JOBS:-$(nproc)}" --target kvd kvctl kvutl \
 && strip build/release/bin/kvd build/release/bin/kvctl build/release/bin/kvutl \
 && scripts/image-root.sh build/release/bin /image

FROM scratch
COPY --from=build /image /
LABEL org.opencontainers.image.title=kvd
ENV PATH=/usr/local/bin
EXPOSE 2379 2380
CMD ["/usr/local/bin/etcd"]
