# Build from the repository root:
#   npm pack && docker build -t rollcall:0.2.0 -f cluster/docker/Dockerfile .
FROM node:26-bookworm-slim AS package
# The pattern leaves out the package of the SDK alone.
COPY rollcall-[0-9]*.tgz /tmp/
# Keeps only the native binaries for Linux.
RUN npm install --global --prefix /rollcall /tmp/rollcall-*.tgz \
 && find /rollcall -path '*/prebuilds/*' -prune ! -name 'linux-*' -exec rm -r {} +

# The runtime image omits npm, which members do not need, and keeps a shell for operators.
FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install --yes --no-install-recommends ca-certificates libatomic1 tini \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 10001 --home-dir /var/lib/rollcall --create-home --shell /usr/sbin/nologin rollcall \
 && install --directory --mode 700 --owner 10001 --group 10001 /var/backups/rollcall
COPY --from=package /usr/local/bin/node /usr/local/bin/
COPY --from=package /rollcall/ /usr/local/

ENV ROLLCALL_DATA_DIR=/var/lib/rollcall UV_THREADPOOL_SIZE=8 \
    MALLOC_ARENA_MAX=2 MALLOC_MMAP_THRESHOLD_=262144 MALLOC_TRIM_THRESHOLD_=1048576
USER 10001:10001
VOLUME /var/lib/rollcall
EXPOSE 8655 8656 8657

# Checks liveness only, because restarting a member cannot restore a quorum.
HEALTHCHECK --interval=30s --timeout=5s --start-period=1m \
  CMD ["node", "-e", "fetch(`http://${process.env.ROLLCALL_LISTEN ?? '127.0.0.1'}:8657/livez`).then(({ ok }) => process.exit(ok ? 0 : 1))"]

# tini runs as PID 1 to forward signals and reap zombies left by commands run in the container.
ENTRYPOINT ["tini", "--"]
CMD ["rollcall", "serve"]
