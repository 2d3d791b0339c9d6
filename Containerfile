# Builds the raft image from the source in this folder. compose.yaml uses this file. To build only
# the image:
#   docker build --file Containerfile --tag raft .
# See docs/guides/docker-and-kubernetes.md.
# A release has its own Containerfile, which needs no build step.
ARG BASE=docker.io/library/debian:bookworm-slim

FROM docker.io/library/node:26-bookworm-slim AS build
WORKDIR /source
# The dependencies have their own layer, so that a change of the source does not install them again.
COPY package.json package-lock.json .npmrc ./
COPY scripts/build/after_install.mjs scripts/build/
RUN npm ci
COPY . .
RUN npm run build

FROM ${BASE}
COPY --from=build /source/dist/raft /usr/bin/raft
COPY --from=build /source/LICENSE /usr/share/doc/raft/LICENSE
COPY --from=build /source/dist/LICENSES.txt /usr/share/doc/raft/LICENSES.txt
# 65534 is the unprivileged user "nobody". A new volume inherits the owner of its mount point.
RUN install --directory --owner=65534 --group=65534 --mode=0750 /var/lib/raft
USER 65534:65534
WORKDIR /var/lib/raft
# The node listens on all interfaces, so it starts only with a secret, certificates or RAFT_INSECURE.
ENV RAFT_DATA=/var/lib/raft RAFT_LISTEN=0.0.0.0:7238
VOLUME /var/lib/raft
EXPOSE 7238
# The check fails only if this node does not respond (exit code 5). A restart would not help if
# other nodes are down. A node that is still waiting for discovery also passes, because a DNS name
# may resolve only to healthy containers. The check connects to RAFT_LISTEN, or to loopback if that
# is a wildcard address. A TLS error also counts as a response.
HEALTHCHECK --start-period=60s \
  CMD case $RAFT_LISTEN in \
      0.0.0.0:* | "[::]":*) own=127.0.0.1:${RAFT_LISTEN##*:} ;; \
      *) own=$RAFT_LISTEN ;; \
    esac; \
    said=$(raft health --json --endpoints "$own"); \
    [ $? -ne 5 ] || echo "$said" | grep -q "has no id yet"
ENTRYPOINT ["raft"]
CMD ["start"]
