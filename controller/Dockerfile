# syntax=docker/dockerfile:1
# meridian-controller in an image that holds one static binary. From the repository's root:
#
#   docker build -t localhost/meridian-controller:0.2.0 controller
#
# It needs no CA certificates of the system: Kubernetes and --admin-cacert give it their own.

FROM rust:1.100-bookworm AS build
ARG TARGET=x86_64-unknown-linux-gnu
WORKDIR /source
COPY Cargo.toml Cargo.lock ./
COPY src src
RUN RUSTFLAGS="-C target-feature=+crt-static" cargo build --locked --release --target "$TARGET" \
 && install -m 0755 "target/$TARGET/release/meridian-controller" /meridian-controller

FROM scratch
COPY --from=build /meridian-controller /usr/local/bin/meridian-controller
ENV PATH=/usr/local/bin
USER 65532:65532
EXPOSE 8081
ENTRYPOINT ["/usr/local/bin/meridian-controller"]
