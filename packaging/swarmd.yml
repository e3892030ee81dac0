# Options of the swarmd daemon. Each key is a long flag of `swarmd daemon`; a flag that can be repeated takes a list.
# Flags and environment variables take precedence. After a change: systemctl restart swarmd

# Directory of the node's identity, the cluster's state and the tasks.
# data-dir: /var/lib/swarmd

# Where other nodes connect, how they reach this node, and the address for traffic between tasks.
# listen-addr: 0.0.0.0:2377
# advertise-addr: 192.0.2.1:2377
# data-path-addr: 192.0.2.1

# The API's socket, and an address for clients with a certificate.
# socket: /var/lib/swarmd/swarmd.sock
# api-addr: 0.0.0.0:2376
# api-certs: /etc/swarmd/api

# Metrics for Prometheus, served without authentication, and an additional address for DNS.
# metrics-addr: 127.0.0.1:9323
# dns-addr: 127.0.0.1:5353

# Docker Engine, or none to run process tasks only.
# engine-host: unix:///var/run/docker.sock

# What this node offers, and whether it accepts tasks when it first enters a cluster.
# label:
#   - zone=a
# node-generic-resource:
#   - ssd=3
# availability: active

# How long unused images and the volumes of removed services are kept.
# keep-images: 168h
# keep-volumes: forever

# log-level: info
# log-format: text
