#!/.stand-in/sh
# Takes the place of every program of a project. As a container's main process, it records how it was started, and
# waits or ends. As a health check, it passes. The comparison calls it with --mark and --report.
PATH=/.stand-in
state=/dev/shm/stand-in

# --mark SERVICE STEP PORTS PATH...: responds with SERVICE at the ports, and leaves a file in each directory. At
# own:PORT it listens only on the address of its host name.
mark() {
  [ -e $state/started ] || exit 1
  service=$1 step=$2 ports=$3
  shift 3
  echo "$service" >$state/index.html
  hostname -i | cut -d' ' -f1 >$state/address
  hostname >$state/name
  trap '' HUP
  for port in $ports; do httpd -p "${port/own/$(cat $state/address)}" -h $state; done
  for path; do [ -d "$path" ] && touch "$path/.$service@$step"; done
}

get() { timeout 5 wget -Y off -qO- "http://$1"; }

# --report PEERS ADVERTISERS PATH...: prints one fact a line, as NAME=VALUE. An advertiser is also called at the address
# and the host name that it takes for its own.
report() {
  cat $state/started
  for peer in $1; do
    echo "peer $peer=$(get "$peer/")" &
  done
  wait
  for peer in $2; do
    for kind in address name; do
      echo "peer $peer by its $kind=$(own=$(get "$peer/$kind") && get "$own:${peer#*:}/")"
    done &
  done
  wait
  shift 2
  for path; do
    if [ -d "$path" ]; then content=$(ls -A "$path" | tr '\n' ' '); else content=$(md5sum <"$path"); fi
    echo "content $path=$content"
    echo "access $path=$([ -r "$path" ] && echo r)$([ -x "$path" ] && echo x)$(touch -c "$path" && echo w)"
  done
}

case $1 in
  --mark) shift; mark "$@" 2>/dev/null; exit 0 ;;
  --report) shift; report "$@" 2>/dev/null; exit 0 ;;
  --exit) echo "$STAND_IN_NAME $REVISION"; exit "$2" ;;
esac

if [ $$ != 1 ] && [ $PPID != 1 ]; then
  [ -z "$STAND_IN_NAME" ] || exec nslookup -type=a "$STAND_IN_NAME."
  exit 0
fi

trap 'exit 0' TERM INT QUIT
echo "output of $STAND_IN_NAME $0"
echo "error of $STAND_IN_NAME $0" >&2
[ -z "$STAND_IN_LOG" ] || touch "$STAND_IN_LOG/run-$(ls "$STAND_IN_LOG" | wc -l)"
[ -z "$STAND_IN_EXIT" ] || exit "$STAND_IN_EXIT"
mkdir -p $state
{
  echo "command=$(printf '[%s]' "$0" "$@" | tr '\n' ' ')"
  echo "user=$(id -u):$(id -G)"
  echo "directory=$PWD"
  echo "hostname=$(hostname)"
  tr '\n\0' ' \n' </proc/$$/environ | grep -v ^HOSTNAME= | sed 's/^/variable /'
} >$state/starting
mv $state/starting $state/started
while :; do sleep 3600 & wait $!; done
