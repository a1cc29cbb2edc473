# Runs three members and their monitoring on one machine:
#   docker compose -f cluster/docker/compose.yaml up
# The cluster tolerates the failure of a member, but not of the machine. See README.md.
name: rollcall

x-member: &member
  image: rollcall:0.2.0
  build: { context: ../.., dockerfile: cluster/docker/Dockerfile }
  restart: unless-stopped
  # One DNS name that resolves to all members, for Prometheus.
  networks: { default: { aliases: [members] } }
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  # One file descriptor per client, plus some for data files and peers.
  ulimits: { nofile: 65536 }

x-environment: &environment
  ROLLCALL_INITIAL_MEMBERS: r1=r1:8656,r2=r2:8656,r3=r3:8656
  # Lets a member rejoin after it loses its volume.
  ROLLCALL_JOIN: r1:8656,r2:8656,r3:8656
  # Only containers on this network can reach the members, and all of them have full access.
  ROLLCALL_INSECURE: 'true'
  # The alias under which Prometheus calls the HTTP API.
  ROLLCALL_ALLOWED_HOSTS: members
  # Enables hourly backups. All members can share the directory.
  ROLLCALL_BACKUP_DIR: /var/backups/rollcall

services:
  r1:
    <<: *member
    environment: { <<: *environment, ROLLCALL_NAME: r1, ROLLCALL_LISTEN: r1, ROLLCALL_ENDPOINTS: r1:8655 }
    volumes: ['r1:/var/lib/rollcall', 'backups:/var/backups/rollcall']
  r2:
    <<: *member
    environment: { <<: *environment, ROLLCALL_NAME: r2, ROLLCALL_LISTEN: r2, ROLLCALL_ENDPOINTS: r2:8655 }
    volumes: ['r2:/var/lib/rollcall', 'backups:/var/backups/rollcall']
  r3:
    <<: *member
    environment: { <<: *environment, ROLLCALL_NAME: r3, ROLLCALL_LISTEN: r3, ROLLCALL_ENDPOINTS: r3:8655 }
    volumes: ['r3:/var/lib/rollcall', 'backups:/var/backups/rollcall']

  prometheus:
    image: prom/prometheus:v3.10.0
    restart: unless-stopped
    command: [--config.file=/etc/prometheus/prometheus.yaml, --storage.tsdb.path=/prometheus]
    ports: ['127.0.0.1:9090:9090']
    volumes: ['../prometheus:/etc/prometheus:ro', 'prometheus:/prometheus']

  alertmanager:
    image: prom/alertmanager:v0.31.1
    restart: unless-stopped
    command: [--config.file=/etc/alertmanager/alertmanager.yaml, --storage.path=/alertmanager]
    ports: ['127.0.0.1:9093:9093']
    volumes: ['../alertmanager:/etc/alertmanager:ro', 'alertmanager:/alertmanager']

  node-exporter:
    image: prom/node-exporter:v1.10.2
    restart: unless-stopped
    command: [--path.rootfs=/host]
    pid: host
    volumes: ['/:/host:ro,rslave']

  grafana:
    image: grafana/grafana:12.4.0
    restart: unless-stopped
    ports: ['127.0.0.1:3000:3000']
    # Allows anonymous viewing. Port 3000 is reachable only from this machine.
    environment: { GF_AUTH_ANONYMOUS_ENABLED: 'true' }
    volumes:
      - ../grafana/provisioning:/etc/grafana/provisioning:ro
      - ../grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana

volumes: { r1: , r2: , r3: , backups: , prometheus: , alertmanager: , grafana: }
