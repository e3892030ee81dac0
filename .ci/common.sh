# Functions that the scripts in this directory share.

fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

# Up to five attempts, because mirrors have bad moments.
retry() {
  local attempt
  for attempt in 1 2 3 4 5; do
    "$@" && return 0
    printf 'attempt %d failed: %s\n' "$attempt" "$*" >&2
    sleep $((attempt * 2))
  done
  return 1
}
