# In the folder of the repository:
#   node scripts/setup.mjs && npm pack && docker build -t rollcall:0.1.0 -f cluster/docker/Dockerfile .
FROM node:24-bookworm-slim AS package
COPY rollcall-*.tgz /tmp/
# Of what is compiled, only what runs on Linux.
RUN npm install --global --prefix /rollcall /tmp/rollcall-*.tgz \
 && find /rollcall -path '*/prebuilds/*' -prune ! -name 'linux-*' -exec rm -r {} +

# Without npm, which no member needs; with a shell, which operators do.
FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install --yes --no-install-recommends ca-certificates tini \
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

# Whether the process answers, not whether it has a majority: starting it again would not bring one.
HEALTHCHECK --interval=30s --timeout=5s --start-period=1m \
  CMD ["node", "-e", "fetch(`http://${process.env.ROLLCALL_LISTEN ?? '127.0.0.1'}:8657/livez`).then(({ ok }) => process.exit(ok ? 0 : 1))"]

# As process 1 it passes signals on, and clears away ended processes that commands in this container leave behind.
ENTRYPOINT ["tini", "--"]
CMD ["rollcall", "serve"]
