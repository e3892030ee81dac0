services:
  # Writes numbered files, and goes on after those that it finds. All hosts share one kernel, and so the witness's lock.
  writer:
    image: witnessed/busybox:1
    init: true
    environment: { NODE: "{{.Node.Hostname}}" }
    command:
      - sh
      - -ec
      - |
        exec 9>>/witness/lock
        /usr/bin/flock -n 9 || echo $$NODE >>/witness/overlaps
        for n in $$(seq $$(ls /files | wc -l) 9999); do
          echo "$$n $$NODE" | dd of=/files/$$n status=none
          echo "$$n $$NODE" >>/witness/acknowledged
          sleep 0.5
        done
    volumes: ["files:/files", "${WITNESS}:/witness"]
  reader:
    image: witnessed/busybox:1
    init: true
    command: [sleep, 1h]
    volumes: ["files:/files:ro"]
    deploy: { mode: global }

volumes:
  files:
    driver: rclone
    driver_opts: { remote: "store:backups/files", vfs_cache_mode: "off", dir_cache_time: 0s, allow_other: "true" }
    x-single-writer: true
