# Three nodes of raft-kv. From the root of the repository:
#
#     (umask 077; openssl rand -hex 16 > raft-net/kv/token)
#     docker compose -f raft-net/kv/compose.yaml build
#     docker compose -f raft-net/kv/compose.yaml run --rm init      # once: creates the cluster
#     docker compose -f raft-net/kv/compose.yaml up
#     curl -H "Authorization: Bearer $(cat raft-net/kv/token)" -d 'SET k v' http://127.0.0.1:8001/command
#
# The status page is http://127.0.0.1:8001/ and asks for the token. The ports are published on loopback only.
# Other ports: RAFT_KV_PORTS=900 publishes 9001, 9002 and 9003.
# `tests/containers.rs` runs this file where there is a container engine.

x-node: &node
  image: ${RAFT_KV_IMAGE:-raft-kv}
  restart: unless-stopped
  volumes: [data:/data]
  secrets: [token]

services:
  # Makes identities, keys and configurations of all nodes. `up` does not run it, so a lost volume never becomes an empty cluster.
  init:
    image: ${RAFT_KV_IMAGE:-raft-kv}
    profiles: [init]
    volumes: [data:/data]
    command:
      - init
      - cluster
      - --data=/data
      # For peers, the name in the network here; for people and their browsers, the port published below.
      - --node=1=node1:7000,127.0.0.1:${RAFT_KV_PORTS:-800}1
      - --node=2=node2:7000,127.0.0.1:${RAFT_KV_PORTS:-800}2
      - --node=3=node3:7000,127.0.0.1:${RAFT_KV_PORTS:-800}3

  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: raft-net/kv/Dockerfile
    ports: ["127.0.0.1:${RAFT_KV_PORTS:-800}1:8000"]
    command: [serve, --config=/data/node-1.toml, --raft=0.0.0.0:7000, --http=0.0.0.0:8000, --token-file=/run/secrets/token]

  node2:
    <<: *node
    ports: ["127.0.0.1:${RAFT_KV_PORTS:-800}2:8000"]
    command: [serve, --config=/data/node-2.toml, --raft=0.0.0.0:7000, --http=0.0.0.0:8000, --token-file=/run/secrets/token]

  node3:
    <<: *node
    ports: ["127.0.0.1:${RAFT_KV_PORTS:-800}3:8000"]
    command: [serve, --config=/data/node-3.toml, --raft=0.0.0.0:7000, --http=0.0.0.0:8000, --token-file=/run/secrets/token]

volumes:
  # One volume for all keeps the example short; machines of their own have disks of their own.
  data:

secrets:
  token:
    file: token
