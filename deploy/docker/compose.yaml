# A cluster of any size. Build the image with `scripts/image`, then, in this directory:
#
#   docker compose run --rm new-key
#   docker compose up --detach --scale node=30
#
# To restart it without losing messages or values, do this for one container after another:
#
#   docker restart ID && docker exec ID gossip check-node --caught-up --timeout 10min

x-container: &container
  image: ${IMAGE:-gossip:local}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  node:
    <<: *container
    environment:
      # The service's name resolves to all of its containers.
      GOSSIP_JOIN: node
      GOSSIP_KEY_FILE: /keys/cluster.key
      GOSSIP_DATA_DIR: /data
      # Both are defaults, which a rollback of the image must not turn off.
      GOSSIP_ENCRYPT: "true"
      GOSSIP_EVENTS: "off"
      # Far fewer disk requests, but a crash of all holders loses the last second. Send with replicas.
      # GOSSIP_COMMIT_INTERVAL: 1s
      # Far fewer bytes between billed zones, from about 100 messages a second. Slower after a crash.
      # GOSSIP_STRATEGY: tree:roots=separate
    # Each container gets a volume of its own at /data, which Compose keeps when it recreates it.
    # Its history takes up to 10 GiB, and leaves part of the disk free.
    # Slow followers spool to another at /var/tmp. A tmpfs would not be used.
    volumes: ["keys:/keys:ro", /data, /var/tmp]
    restart: unless-stopped
    healthcheck:
      test: [CMD, /gossip, check-node, --caught-up]
    logging:
      driver: json-file
      options: { max-size: 10m, max-file: "2" }

  # Writes the key into the volume, where only the image's user can read it.
  new-key:
    <<: *container
    profiles: [setup]
    command: [new-key, /keys/cluster.key]
    volumes: ["keys:/keys"]
    network_mode: none

volumes:
  keys:
