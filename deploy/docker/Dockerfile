# syntax=docker/dockerfile:1
# Meridian in an image that holds one static binary and CA certificates. From the repository's root:
#
#   docker build -f deploy/docker/Dockerfile -t meridian:0.2.0 .
#   docker build -f deploy/docker/Dockerfile --target kubeadm -t localhost/meridian/etcd:3.7.1-meridian.0.2.0 .
#
# The second runs as root, as etcd's own image does: kubeadm's keys and data directory are root's.
# It also has etcdctl, etcdutl and a shell, for the jobs that were written for that image.

FROM rust:1.100-bookworm AS build
ARG TARGET=x86_64-unknown-linux-gnu
WORKDIR /source
COPY . .
RUN RUSTFLAGS="-C target-feature=+crt-static" \
    cargo build --locked --release -p meridian --bin meridian --target "$TARGET"
RUN mkdir -p /root-of-image/usr/local/bin /root-of-image/var/lib/meridian /root-of-image/etc/ssl/certs \
 && cp /etc/ssl/certs/ca-certificates.crt /root-of-image/etc/ssl/certs/ \
 && install -m 0755 -s "target/$TARGET/release/meridian" /root-of-image/usr/local/bin/meridian \
 && ln -s meridian /root-of-image/usr/local/bin/etcd

FROM golang:1.27-bookworm AS tools
WORKDIR /source
COPY conformance conformance
COPY deploy deploy
RUN deploy/release/tools.sh "$(go env GOARCH)" /root-of-image

FROM scratch AS common
COPY --from=build /root-of-image/usr /usr
COPY --from=build /root-of-image/etc /etc
ENV PATH=/usr/local/bin
EXPOSE 2379 2381
ENTRYPOINT ["/usr/local/bin/meridian"]

FROM common AS kubeadm
COPY --from=tools /root-of-image /

FROM common AS meridian
COPY --from=build --chown=65532:65532 /root-of-image/var/lib/meridian /var/lib/meridian
USER 65532:65532
VOLUME /var/lib/meridian
HEALTHCHECK --interval=10s --timeout=6s --start-period=60s --retries=3 \
  CMD ["/usr/local/bin/meridian", "probe", "http://127.0.0.1:2381/readyz"]
CMD ["--data-dir=/var/lib/meridian/data", \
     "--listen-client-urls=http://0.0.0.0:2379", \
     "--advertise-client-urls=http://127.0.0.1:2379", \
     "--listen-metrics-urls=http://0.0.0.0:2381"]
