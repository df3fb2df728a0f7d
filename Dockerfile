# Builds the container image from a clone: see docs/operating/installing.md#containers.
#
# The image has the same layout and configuration as that of `cargo xtask dist`: the program, the libraries that it
# loads, and the CA certificates.

FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo install --locked --path crates/tidings --root /installed --target-dir /build && rm -rf /build

WORKDIR /image
RUN mkdir -p etc/ssl/certs run usr/bin var/lib /empty \
    && cp /installed/bin/tidings usr/bin/ \
    && cp --parents --dereference $(ldd usr/bin/tidings | grep -o '/[^ ]*') . \
    && cp /etc/ssl/certs/ca-certificates.crt etc/ssl/certs/ \
    && printf 'root:x:0:0::/:/sbin/nologin\ntidings:x:65532:65532::/var/lib/tidings:/sbin/nologin\n' > etc/passwd \
    && printf 'root:x:0:\ntidings:x:65532:\n' > etc/group \
    && printf 'hosts: files dns\n' > etc/nsswitch.conf

FROM scratch
COPY --from=build /image /
# A new volume gets the owner of the directory that it covers.
COPY --from=build --chown=65532:65532 /empty /var/lib/tidings
COPY --from=build --chown=65532:65532 /empty /run/tidings
COPY --from=build --chown=65532:65532 /empty /tmp

LABEL org.opencontainers.image.title="tidings" org.opencontainers.image.licenses="MIT OR Apache-2.0"
USER 65532:65532
ENV PATH=/usr/bin
WORKDIR /var/lib/tidings
VOLUME /var/lib/tidings
EXPOSE 7480/tcp 7481/tcp 7946/tcp 7946/udp
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=30s --timeout=10s --start-period=60s --retries=3 CMD ["/usr/bin/tidings", "status", "--ready"]
ENTRYPOINT ["/usr/bin/tidings"]
CMD ["agent"]
