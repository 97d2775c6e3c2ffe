# Adds the HTTP API to compose.yaml, and an application that has neither gossip nor the cluster key:
#
#   export COMPOSE_FILE=compose.yaml:compose.api.yaml
#   docker compose run --rm new-key
#   docker compose run --rm new-token
#   docker compose up --detach --scale node=3
#   docker compose exec node gossip send-message local user:42 --topic cache
#   docker compose logs app
#   docker compose up --detach app      # redeploys only the application
#   docker compose stop app             # first, so that it can send while it drains
#   docker compose stop

services:
  node:
    environment:
      # Without TLS, so do not publish this port.
      GOSSIP_API: 0.0.0.0:7080
      GOSSIP_API_TOKEN_FILE: /token/api.token
      # The application is a cache, which would rather have a gap than wait for dead hosts.
      # Remove this if yours needs every message.
      GOSSIP_PARTITION_WAIT: "off"
    volumes: ["token:/token:ro"]

  app:
    image: python:3-slim
    command: [python3, /cache.py]
    # No `depends_on`: with it, `up app` and `run app` would scale the nodes back to one.
    environment:
      # Any of the nodes: a cursor is valid at all of them.
      API_URL: http://node:7080
      API_TOKEN_FILE: /token/api.token
    volumes: ["../../examples/cache.py:/cache.py:ro", "token:/token:ro"]
    # The owner of the token file.
    user: "65532:65532"
    read_only: true
    cap_drop: [ALL]
    stop_signal: SIGINT

  new-token:
    image: ${IMAGE:-gossip:local}
    profiles: [setup]
    command: [new-key, /keys/api.token]
    volumes: ["token:/keys"]
    network_mode: none

volumes:
  token:
