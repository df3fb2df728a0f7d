# Three servers and a relay on one machine, to try a cluster. Programs on this machine use the relay at
# http://127.0.0.1:7480, which stores their events while no server can be reached.
#
#     printf 'TIDINGS_TOKEN=%s\nTIDINGS_PEERS_SECRET=%s\n' $(openssl rand -hex 32) $(openssl rand -hex 32) > .env
#     docker compose up --detach --wait
#     docker compose exec s1 tidings server list
#
# Expects the image tidings:1.0.0, or the one in TIDINGS_IMAGE: it has the program `tidings` in its PATH, and its user
# owns /var/lib/tidings. The repository's Dockerfile builds it, and so does `cargo xtask dist`.
# For production, run each server on a machine of its own.

name: tidings

x-agent: &agent
  image: ${TIDINGS_IMAGE:-tidings:1.0.0}
  entrypoint: [tidings]
  command: [agent]
  restart: unless-stopped
  # More than http.shutdown_grace and the time for a last snapshot.
  stop_grace_period: 90s
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck: { test: [CMD, tidings, status, --ready], interval: 10s, timeout: 10s, start_period: 60s }
  # The secrets belong to root's group, whatever user the image has.
  group_add: ["0"]
  secrets:
    - { source: token, mode: 0440 }
    - { source: peers-secret, mode: 0440 }

x-environment: &environment
  TIDINGS_HTTP_ADDRESS: 0.0.0.0:7480
  TIDINGS_HTTP_TOKEN_FILE: /run/secrets/token
  TIDINGS_PEERS_JOIN: s1:7481 s2:7481 s3:7481
  TIDINGS_PEERS_SECRET_FILE: /run/secrets/peers-secret
  TIDINGS_SERF_BIND: "off"
  TIDINGS_SERF_RPC_ADDR: "off"
  TIDINGS_SOCKET_PATHS: "off"
  # For `docker compose exec s1 tidings …`.
  TIDINGS_TOKEN_FILE: /run/secrets/token

x-server: &server
  <<: *environment
  TIDINGS_SERVER_ENABLED: "true"
  TIDINGS_SERVER_BOOTSTRAP_EXPECT: "3"
  TIDINGS_PEERS_ADDRESS: 0.0.0.0:7481

services:
  s1:
    <<: *agent
    environment: { <<: *server, TIDINGS_NODE_NAME: s1, TIDINGS_PEERS_ADVERTISE: "s1:7481" }
    volumes: ["s1:/var/lib/tidings"]
  s2:
    <<: *agent
    environment: { <<: *server, TIDINGS_NODE_NAME: s2, TIDINGS_PEERS_ADVERTISE: "s2:7481" }
    volumes: ["s2:/var/lib/tidings"]
  s3:
    <<: *agent
    environment: { <<: *server, TIDINGS_NODE_NAME: s3, TIDINGS_PEERS_ADVERTISE: "s3:7481" }
    volumes: ["s3:/var/lib/tidings"]
  relay:
    <<: *agent
    environment: { <<: *environment, TIDINGS_NODE_NAME: relay }
    volumes: ["relay:/var/lib/tidings"]
    ports: ["127.0.0.1:7480:7480"]

volumes: { s1: , s2: , s3: , relay: }

secrets:
  token: { environment: TIDINGS_TOKEN }
  peers-secret: { environment: TIDINGS_PEERS_SECRET }
