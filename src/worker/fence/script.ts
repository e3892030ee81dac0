/**
 * The watchdog of one fenced task. It is a shell script so that it survives swarmd's other processes: it
 * needs no executable of ours, is of no use to the OOM killer, and is not hit by a kill by name.
 *
 * It runs in the task's fence directory, with the delay and the task's stop time as arguments. Times are centiseconds
 * of /proc/uptime. A running watchdog outlives upgrades, so these formats never change:
 * - `../lease`: `END END BOOT-ID`. The two copies reveal a torn read. If it is unreadable, the last value counts.
 * - Descriptor 3: the line `targets`, then `cgroup SIGNAL ID` or `session SIGNAL PID START-TICKS` for each container.
 *   Signal 0 stands for none. The daemon empties the file to release the watchdog.
 * - `permit`: removed before anything is signalled. No container starts without it, so none appears after the last scan.
 * - `stopping`: exists if the daemon sends the stop signal itself.
 */
export const WATCHDOG_SCRIPT = String.raw`
trap '' HUP INT TERM USR1 USR2
delay=$1 grace=$2 end=0 targets=/proc/$$/fd/3

# Sleeps towards the time $1, and fails once that has come.
before() {
  [ -s $targets ] || exit 0
  IFS='. ' read -r seconds fraction rest </proc/uptime
  left=$(($1 - seconds * 100 - 1$fraction + 100))
  [ $left -gt 0 ] || return 1
  [ $left -lt 300 ] || left=300
  sleep $((left / 100)).$((left / 10 % 10))$((left % 10))
  return 0
}

read_lease() {
  for try in 1 2 3; do
    read -r first second rest <../lease && [ -n "$first" ] && [ "$first" = "$second" ] && end=$first && return
  done
}

# Sets $pids to the processes of a target. grep also matches the list itself, which shows that it did run.
scan() {
  pids= file=cgroup pattern=$id
  if [ "$kind" = session ]; then
    file=stat pattern="\) [^ZX] [0-9]+ [0-9]+ $id [^)]*$"
    # The kernel reuses the id only when the session is empty.
    since=$(sed -E 's/.*\) ([^ ]+ ){19}([0-9]+).*/\2/' /proc/$id/stat)
    [ -z "$since" ] || [ "$since" = "$ticks" ] || return 0
  fi
  found=$(grep -lsE -e "$pattern" -e '^targets$' /proc/[0-9]*/$file $targets | cut -d/ -f3)
  for pid in $found; do
    [ $pid != $$ ] || return 0
    pids="$pids $pid"
  done
  return 1
}

# A container's first process, or the process group of a command, gets the stop signal.
signal() {
  [ "$kind" != session ] || { [ -z "$pids" ] || kill -$number -$id; return; }
  first=$(for pid in $pids; do sed -E 's/^([0-9]+).*\) ([^ ]+ ){19}([0-9]+).*/\3 \1/' /proc/$pid/stat; done |
    sort -k1,1n -k2,2n | sed 's/.* //;q')
  kill -$number $first
}

# Under cgroup 1, a killed process of a paused container exits only when it is thawed.
thaw() {
  for pid in $pids; do
    group=$(sed -n "/$id/s/^[0-9]*:freezer://p" /proc/$pid/cgroup)
    [ -z "$group" ] || echo THAWED >"/sys/fs/cgroup/freezer$group/freezer.state"
  done
}

# The lease is read again after the clock, in case this process was paused between the two.
while read_lease; before $((end + delay)) || { seen=$end; read_lease; [ $end -gt $seen ]; }; do :; done
rm -rf permit
[ -e stopping ] || while read -r kind number id ticks; do
  [ -n "$id" ] && scan && signal
done <$targets
# Signal 0 does nothing: until the stop time is over, this only waits for the task to exit.
number=0
while :; do
  # A read-only disk keeps the permit, and with it the possibility of a late start.
  [ -e permit ] && again=1 || again=
  while read -r kind rest id ticks; do
    [ -n "$id" ] || continue
    scan && [ -z "$pids" ] || { again=1; kill -$number $pids; [ $number$kind != 9cgroup ] || thaw; }
  done <$targets
  [ -n "$again" ] || exit 0
  [ $number = 0 ] || sleep 0.5
  before $((end + delay + grace)) || number=9
done
`;
