# A minimal image with a static binary. It has no shell or libc, and runs as a non-root user.
#
#   podman build -t localhost/levada .
#   podman run -e LEVADA_AUTH=open -p 127.0.0.1:4566:4566 -v levada:/data localhost/levada
#
# Without LEVADA_AUTH, clients need an access key; create one with `podman exec CONTAINER /levada auth root-key`.
# For a cluster, also set LEVADA_PEERS_LISTEN=0.0.0.0:7100, LEVADA_PEERS_MEMBERS, and the same LEVADA_PEERS_SECRET on every
# node, such as the output of `openssl rand -hex 32`.

FROM docker.io/library/rust:1.100-slim-trixie AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates musl-tools make cmake g++ \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /build
COPY rust-toolchain.toml ./
# The C parts of the dependencies are built for the same target by musl-gcc.
RUN rustup target add x86_64-unknown-linux-musl
ENV CC_x86_64_unknown_linux_musl=musl-gcc
COPY . .
RUN cargo build --locked --release --package levada --bin levada --target x86_64-unknown-linux-musl \
    && mkdir -p /image/data \
    && cp target/x86_64-unknown-linux-musl/release/levada /image/levada

FROM scratch
COPY --from=build --chown=0:0 /image/levada /levada
# A volume takes its owner from the directory that it is first mounted on.
COPY --from=build --chown=65532:65532 /image/data /data
# For backups into a store behind HTTPS.
COPY --from=build --chown=0:0 /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY LICENSE /LICENSE
ENV LEVADA_DATA_DIR=/data \
    LEVADA_HTTP_LISTEN=0.0.0.0:4566
USER 65532:65532
VOLUME /data
EXPOSE 4566 7100
ENTRYPOINT ["/levada"]
CMD ["serve"]
