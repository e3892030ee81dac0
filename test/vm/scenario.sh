#!/bin/bash
# Runs as root in the virtual machine at each of its two boots; test/vm/run.ts starts it and reads its output.
# Beside it are the executables old and new, and their packages old.deb and new.deb.
set -u
cd /payload || exit 1
ADDRESS=192.0.2.1
UNIT=/sys/fs/cgroup/system.slice/swarmd.service
LIMIT=$((64 * 1024 * 1024))
NEW=$(dpkg-deb --field new.deb Version)

# check NAME COMMAND...: the first failure prints the evidence and ends the run.
check() {
  if "${@:2}" >/run/check.log 2>&1; then
    echo "ok ${SECONDS}s: $1"
    return
  fi
  echo "not ok ${SECONDS}s: $1"
  cat /run/check.log
  swarmd service ps web sleeper
  systemd-cgls --no-pager --unit swarmd.service
  journalctl --no-pager --unit swarmd --lines 60
  systemctl poweroff
  exit 1
}

eventually() {
  local deadline=$((SECONDS + 300))
  until "$@"; do
    ((SECONDS < deadline)) || return 1
    sleep 2
  done
}

fails() { ! "$@"; }
equal() { [ "$1" = "$2" ] || { echo "expected '$2', got '$1'" && false; }; }
main_pid() { systemctl show --value --property MainPID swarmd; }
restarted_since() { systemctl is-active swarmd && [ "$(main_pid)" != "$1" ]; }
runs_version() { equal "$(swarmd info --format '{{.Version}}')" "$1"; }
serves() { equal "$(curl --silent --max-time 10 "http://$ADDRESS:8080/")" hello; }
sleeper() { pgrep --exact --full '/usr/bin/sleep 86400'; }
data_plane() { pgrep --full ' data-plane /var/lib/swarmd$'; }
has_no_data_plane() { ! data_plane; }
sleeper_cgroup() { echo "/sys/fs/cgroup$(cut -d: -f3 "/proc/$(sleeper)/cgroup")"; }
is_delegated() { [[ $(sleeper_cgroup) == "$UNIT"/* ]]; }
is_limited() { is_delegated && equal "$(cat "$(sleeper_cgroup)/memory.max")" $LIMIT; }
tasks() { docker ps --quiet | sort && sleeper; }
converged() { equal "$(swarmd service ls --format '{{.Name}}={{.Replicas}}' | sort | xargs)" 'sleeper=1/1 web=2/2'; }
all_running() { is_limited && serves && converged; }
undisturbed() { eventually all_running && equal "$(tasks)" "$TASKS"; }
oom_score() { cat "/proc/$1/oom_score_adj"; }
was_killed_for_memory() { swarmd service ps --no-trunc hog | grep -i memory; }

# The machine has no network card, so its address is on a device that it creates at each boot.
add_address() {
  cat >/etc/systemd/system/address.service <<UNIT
[Unit]
Before=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -ec 'ip link add lan0 type dummy; ip address add $ADDRESS/24 dev lan0; ip link set lan0 up'
[Install]
WantedBy=network-online.target
UNIT
  systemctl enable --now address.service
}

add_image() {
  mkdir -p /run/image/www && cp /bin/busybox /run/image/ && echo hello >/run/image/www/index.html &&
    tar -C /run/image -c . | docker import - web:1
}

# Has the unit behave as under a systemd without DelegateSubgroup=, until the next boot.
imitate_systemd_252() {
  mkdir -p /var/lib/systemd-252 /run/systemd/system/swarmd.service.d &&
    printf '#!/bin/sh\necho systemd 252\n' | install /dev/stdin /var/lib/systemd-252/systemctl &&
    printf '[Service]\nDelegateSubgroup=\nEnvironment=PATH=/var/lib/systemd-252:%s\n' "$PATH" \
      >/run/systemd/system/swarmd.service.d/252.conf &&
    systemctl daemon-reload
}

# A manager in a network namespace of its own. The host has no sshd, so a stand-in for ssh runs the shell directly.
start_other_manager() {
  printf '#!/bin/sh\nexec sh\n' | install /dev/stdin /usr/local/sbin/ssh &&
    ip netns add other && ip link add lan1 type veth peer name eth0 netns other &&
    ip address add 198.51.100.1/24 dev lan1 && ip link set lan1 up &&
    ip -netns other -batch - <<<$'address add 198.51.100.2/24 dev eth0\nlink set eth0 up\nlink set lo up' &&
    nsenter --net=/run/netns/other ./new init --detach --data-dir /root/other --advertise-addr 198.51.100.2 \
      --engine-host none --availability drain
}
manager() { ./new --host unix:///root/other/swarmd.sock "$@"; }

added_node() {
  local task
  check 'another manager runs' start_other_manager
  check 'node add installs and joins' manager node add ssh://root@host --binary old --timeout 10m
  check 'it runs as the service' equal "$(main_pid)" "$(cat /var/lib/swarmd/swarmd.pid)"
  check 'it gets a task' manager service create --detach --name sleeper --runtime process sleep 86400
  check 'the task runs' eventually sleeper
  task=$(sleeper)
  check 'node upgrade restarts the service' manager node upgrade --timeout 10m
  check 'the new version runs' runs_version "$NEW"
  check 'the upgrade moved no task' equal "$(sleeper)" "$task"
}

first_boot() {
  check 'the host has cgroup v2' test -f /sys/fs/cgroup/cgroup.controllers
  check 'the host has an address' add_address
  check 'the engine has an image' add_image
  check 'the .deb installs' dpkg --install old.deb
  check 'init follows at once' swarmd init --advertise-addr $ADDRESS
  check 'containers are deployed' swarmd service create --detach --name web --replicas 2 --publish 8080:80 \
    --no-resolve-image web:1 /busybox httpd -f -h /www
  check 'a process task is deployed' swarmd service create --detach --name sleeper --runtime process \
    --limit-memory 64M sleep 86400
  check 'everything runs, the process limited in the delegated cgroup' eventually all_running
  TASKS=$(tasks)

  local pid
  pid=$(main_pid)
  check 'a task that exceeds its memory limit is deployed' swarmd service create --detach --name hog \
    --runtime process --limit-memory 32M --restart-condition none tail /dev/zero
  check 'it is killed' eventually was_killed_for_memory
  check 'it is removed' swarmd service rm hog
  check 'the daemon is unaffected' equal "$(main_pid)" "$pid"

  local plane
  check 'a data plane runs' data_plane
  plane=$(data_plane)
  check 'the daemon and the data plane are the last to be killed for memory' \
    equal "$(oom_score "$pid") $(oom_score "$plane")" '-999 -999'
  check 'a process task is not' equal "$(oom_score "$(sleeper)")" 0
  check 'the service restarts' systemctl restart swarmd
  check 'the restart moved no task' undisturbed
  pid=$(main_pid)
  check 'the daemon is killed by its pid file' kill -KILL "$(cat /var/lib/swarmd/swarmd.pid)"
  check 'systemd starts it again' eventually restarted_since "$pid"
  check 'the crash moved no task' undisturbed
  check 'the data plane is the same' equal "$(data_plane)" "$plane"

  check 'the unit is set up as for systemd 252' imitate_systemd_252
  check 'node upgrade installs a newer .deb' ./new node upgrade --binary new.deb --timeout 10m
  check 'dpkg knows it' equal "$(dpkg-query --show --showformat '${Version}' swarmd)" "$NEW"
  check 'the new version runs' runs_version "$NEW"
  check 'the upgrade moved no task' undisturbed
  pid=$(main_pid)
  check 'the daemon is killed again' kill -KILL "$pid"
  check 'systemd starts it again' eventually restarted_since "$pid"
  check 'the crash moved no task' undisturbed
  check 'an older .deb is refused' fails dpkg --install old.deb
  check 'install is refused over the .deb' fails ./new install
  touch /var/lib/rebooted
  systemctl reboot
}

second_boot() {
  check 'everything runs after a reboot' eventually all_running
  check 'the daemon started at the first attempt' equal "$(systemctl show --value --property NRestarts swarmd)" 0
  TASKS=$(tasks)
  check 'the .deb is removed' dpkg --remove swarmd
  check 'the service is stopped' fails systemctl is-active swarmd
  check 'the data plane exits' eventually has_no_data_plane

  hash -r
  check 'install takes over' ./new install
  check 'the cluster and its tasks are still there' undisturbed
  check 'the removed .deb is purged' dpkg --purge swarmd
  check 'the service stays enabled' systemctl is-enabled swarmd
  local pid
  pid=$(main_pid)
  check 'install runs again' ./new install
  check 'it restarted nothing' equal "$(main_pid)" "$pid"
  check 'the .deb is refused over install' fails dpkg --install new.deb

  check 'purging a member is refused' fails swarmd uninstall --purge
  check 'the node leaves' swarmd leave --force
  check 'its tasks are gone' equal "$(tasks)" ''
  check 'uninstall purges' swarmd uninstall --purge
  check 'nothing is left' equal "$(find /etc /usr /var/lib -name '*swarmd*' -not -path '/var/lib/systemd/*')" ''

  mkdir /var/lib/swarmd && echo '{' >/var/lib/swarmd/identity.json
  check 'install fails if the daemon does not start' fails ./new install
  check 'it was rolled back' equal "$(find /usr/local /etc/systemd -name '*swarmd*')" ''
  rm -r /var/lib/swarmd

  added_node
  echo 'all checks passed'
  systemctl poweroff
}

systemctl --version | head -1
if [ -e /var/lib/rebooted ]; then second_boot; else first_boot; fi
