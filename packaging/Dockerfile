# raftd and raftctl, with TLS, etcd's API and SQLite. In the folder of the package:
#
#   docker build --file packaging/Dockerfile --tag raftd .
#
# The image has no settings. Mount them at /etc/raftd/node.yaml, and a volume at /data.
# Set node.data to a subdirectory, such as /data/raft, because the node writes its mark beside that.
FROM swift:6.3-noble AS build
RUN apt-get update && apt-get install --yes --no-install-recommends curl xz-utils make pkg-config libcrypt-dev liblmdb-dev libnghttp2-dev libsqlite3-dev libsystemd-dev
WORKDIR /source
COPY . .
# The symbols stay, because they are needed to analyse core dumps.
RUN --mount=type=cache,target=/source/.build,sharing=locked \
    make static \
    && install -D -t /programs .build/static/release/raftd .build/static/release/raftctl \
    && strip --strip-debug /programs/*

FROM ubuntu:24.04
# The health check of Compose uses curl. Members at wss:// and collectors at https:// are verified with ca-certificates.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl libcrypt1 liblmdb0 libnghttp2-14 libsystemd0 \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o 10001 -g 10001 -m 700 /data
COPY --from=build /programs/ /usr/local/bin/
COPY LICENSE-APACHE LICENSE-MIT NOTICE /usr/share/doc/raftd/
ENV RAFTCTL_ENDPOINTS=tcp:127.0.0.1:7200
USER 10001:10001
VOLUME /data
# Members, clients, etcd's API, and metrics with probes.
EXPOSE 7100 7200 2379 9464
ENTRYPOINT ["raftd"]
CMD ["run", "--config", "/etc/raftd/node.yaml"]
