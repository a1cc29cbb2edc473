# Runs two replicas of the service `web`, and `shop`, which calls http://web.rollcall.internal/.
# Replace the images with yours. docs/guides/containers.md creates the network, starts the host's
# agent, and updates `web` without a failed call.
name: shop

services:
  # It has no `ports` and no `container_name`, so old and new replicas can run at the same time.
  web:
    image: web
    restart: unless-stopped
    init: true
    deploy: { replicas: 2 }
    labels:
      rollcall.service: web
      rollcall.port: '3000'

  shop:
    image: shop
    restart: unless-stopped
    init: true
    environment:
      http_proxy: http://172.30.0.1:8658
      # The agent forwards only to services. Add every other host that the container calls.
      no_proxy: localhost,127.0.0.1
      # Node.js ignores http_proxy without this.
      NODE_USE_ENV_PROXY: '1'

networks:
  # The agent listens on this network's gateway, so the network must outlast `docker compose down`.
  default: { name: services, external: true }
