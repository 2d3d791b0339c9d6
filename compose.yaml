# A three-node cluster on one host, built from this folder:
#   docker compose up --wait
#   docker compose exec node1 raft put greeting hello
# See docs/guides/docker-and-kubernetes.md.
name: raft

x-node: &node
  build: &build
    context: .
    dockerfile: Containerfile
  restart: unless-stopped
  depends_on:
    secret: { condition: service_completed_successfully }
  # A node counts as healthy if the cluster has a leader. `up --wait` and `depends_on` therefore wait
  # until requests can succeed. Compose does not restart an unhealthy container.
  healthcheck:
    test: [CMD, raft, wait, leader, --timeout, 3s]
    interval: 5s
    timeout: 10s
    retries: 3
    start_period: 60s

# Do not change RAFT_CLUSTER or RAFT_STORE later: a node refuses a volume that was created with
# other values.
x-environment: &environment
  RAFT_CLUSTER: compose
  RAFT_SECRET_FILE: /etc/raft/secret
  # For a SQL cluster, set RAFT_STORE=sql in your shell or in the file .env.
  RAFT_STORE: ${RAFT_STORE:-keys}
  # The nodes discover each other, and get their ids automatically. A node that has lost its volume
  # rejoins with a new id.
  RAFT_FIND: node1:7238,node2:7238,node3:7238
  RAFT_VOTERS: "3"
  # A short time is safe here: a stopped node is replaced only if a node with a new id is waiting.
  RAFT_REPLACE_AFTER: 10s
  RAFT_API: 0.0.0.0:8238
  RAFT_HTTP: 0.0.0.0:9238

# The API (8238) needs a token. The web page (9238) shows the cluster's status to every visitor.
services:
  # Creates the cluster's secret at the first start. The image's user can write only to /var/lib/raft.
  secret:
    build: *build
    entrypoint: [sh, -c, test -e secret || raft secret new secret]
    healthcheck: { disable: true }
    volumes: ["secret:/var/lib/raft"]
  node1:
    <<: *node
    environment:
      <<: *environment
      RAFT_ADVERTISE: node1:7238
    ports: ["127.0.0.1:8238:8238", "127.0.0.1:9238:9238"]
    volumes: ["node1:/var/lib/raft", "secret:/etc/raft:ro"]
  node2:
    <<: *node
    environment:
      <<: *environment
      RAFT_ADVERTISE: node2:7238
    ports: ["127.0.0.1:8248:8238", "127.0.0.1:9248:9238"]
    volumes: ["node2:/var/lib/raft", "secret:/etc/raft:ro"]
  node3:
    <<: *node
    environment:
      <<: *environment
      RAFT_ADVERTISE: node3:7238
    ports: ["127.0.0.1:8258:8238", "127.0.0.1:9258:9238"]
    volumes: ["node3:/var/lib/raft", "secret:/etc/raft:ro"]

volumes:
  secret:
  node1:
  node2:
  node3:
