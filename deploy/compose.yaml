# Three servers on one host. See docs/consul/containers.md.
name: consul

x-server: &server
  image: ${UWASA_IMAGE:-uwasa-consul}
  command:
    - agent
    - -server
    - -bootstrap-expect=3
    - -client=0.0.0.0
    - -ui
    - -retry-join=consul-0
    - -retry-join=consul-1
    - -retry-join=consul-2
    - -retry-interval=1s
  environment:
    CONSUL_BIND_INTERFACE: eth0
    CONSUL_LOCAL_CONFIG: ${CONSUL_LOCAL_CONFIG:-}
  restart: unless-stopped
  stop_grace_period: 30s
  # Healthy means that one server may be stopped. While one is down all are unhealthy, so never restart them for that.
  healthcheck:
    test: [CMD, consul, operator, raft, ready]
    interval: 2s
    timeout: 5s
    retries: 1
    start_period: 10m

# The host name is the node name.
services:
  consul-0:
    <<: *server
    hostname: consul-0
    volumes: ["data-0:/consul/data"]
    ports: ["127.0.0.1:8500:8500", "127.0.0.1:8600:8600/tcp", "127.0.0.1:8600:8600/udp"]
  consul-1:
    <<: *server
    hostname: consul-1
    volumes: ["data-1:/consul/data"]
  consul-2:
    <<: *server
    hostname: consul-2
    volumes: ["data-2:/consul/data"]

volumes:
  data-0:
  data-1:
  data-2:
