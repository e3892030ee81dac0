# Configuration of the swarmd daemon. Keys are the long flags of `swarmd daemon` and `swarmd init`.
# Flags and environment variables take precedence. After a change: systemctl restart swarmd
# The values below are examples; `swarmd init --help` shows the defaults.

#data-dir: /var/lib/swarmd
#socket: /var/lib/swarmd/swarmd.sock
#engine-host: unix:///var/run/docker.sock

#listen-addr: 0.0.0.0:2377
#advertise-addr: 192.0.2.10
#data-path-addr: 192.0.2.10

#api-addr: 0.0.0.0:2376
#kube-api-addr: 0.0.0.0:6443
#api-certs: /etc/swarmd/certs
#metrics-addr: 127.0.0.1:9323
#dashboard-addr: 0.0.0.0:8378
#dashboard-certs: /etc/swarmd/dashboard
#dashboard-url: https://swarmd.example.com:8378
#dns-addr: 127.0.0.1:5353

#node-generic-resource: [ssd=3]
#keep-images: 168h
#keep-volumes: forever
#sample-interval: 15s
#log-level: info
#log-format: text

# Used when this node creates or joins a cluster. Later, use `swarmd node update`.
#availability: active

# Used when this node creates a cluster. Later, use `swarmd node update` and `swarmd swarm update`.
#label: {zone: a}
#task-history-limit: 5
#dispatcher-heartbeat: 1s
#cert-expiry: 2160h
#placement-strategy: spread
#autolock: false
#default-addr-pool: [10.0.0.0/8]
#default-addr-pool-mask-length: 24
