# A production configuration of consul, for `sim run SCENARIO --config-file scenarios/configs/consul.hcl`.
datacenter = "eu1"
data_dir   = "/var/lib/consul"
log_level  = "warn"

# An example key. Generate your own with `consul keygen`.
encrypt    = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
retry_join = ["consul-1.example.com", "consul-2.example.com", "consul-3.example.com"]

ca_file         = "/etc/consul.d/ca.pem"
verify_outgoing = true

performance {
  raft_multiplier = 1
}

gossip_lan {
  probe_interval = "500ms"
  probe_timeout  = "250ms"
}

dns_config {
  only_passing = true
  service_ttl {
    "*" = "2s"
  }
}

service {
  name = "web"
  port = 8080
  check {
    http     = "http://localhost:8080/health"
    interval = "3s"
    timeout  = "1s"
  }
}
