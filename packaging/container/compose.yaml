# Three agents that find each other by the name of their service.
#
#   packaging/image                       # or `docker compose build`
#   export SERF_KEY=$(serf keygen)
#   docker compose -f packaging/container/compose.yaml up -d
#   docker compose -f packaging/container/compose.yaml exec serf serf members
name: serf

services:
  serf:
    image: serf
    platform: linux/amd64
    build:
      context: ../..
      dockerfile: packaging/container/Containerfile
    deploy:
      replicas: 3
    environment:
      SERF_SET_RETRY_JOIN: serf
      SERF_SET_RETRY_INTERVAL: 5s
      SERF_SET_ENCRYPT_KEY: ${SERF_KEY:?set it to the output of serf keygen}
      # A new container has a new name, so a departed one never returns.
      SERF_SET_FORGET_AFTER: 1m
      SERF_SET_HTTP_ADDR: 0.0.0.0:7374
      SERF_SET_HTTP_HOSTS: serf
    ports:
      # Each replica gets a free port of the host; `docker compose ps` lists them.
      - 127.0.0.1::7374
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges:true]
    healthcheck:
      test: [CMD, serf, info]
      interval: 10s
    # Docker's 10 s would end an agent that has waited for its handlers before it could leave.
    stop_grace_period: 30s
    restart: unless-stopped
