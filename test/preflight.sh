#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
#
# preflight.sh TARGET [ROOT]: stop at once if this machine cannot run the lab, which "make TARGET" needs. The script
# changes nothing, and also runs on macOS. Its tests name another ROOT directory for the system's files.
set -euo pipefail
target=$1 root=${2:-}

problems=
problem() { problems="$problems  - $1"$'\n'; }
release() { sed -n "s/^$1=//p" "$root/etc/os-release" 2>/dev/null | tr -d '"' || true; }

check_system() {
  case "$(release ID) $(release VERSION_ID)" in
  "debian 1"[2-9] | "debian ") ;; # Debian's testing has no version.
  *) problem "The lab needs Debian 12 or later for its nodes' packages, but this is $(release PRETTY_NAME)." ;;
  esac
}

check_privileges() {
  if [ "$(id -u)" != 0 ]; then
    problem "The lab needs root, for network namespaces. Run: sudo env \"PATH=\$PATH\" make $target"
  elif ! unshare --net --mount true 2>/dev/null; then
    problem "Root cannot create namespaces here. A container needs --privileged."
  elif [ ! -e "$root/dev/net/tun" ]; then
    problem "The nodes' NICs need /dev/net/tun. Run: modprobe tun"
  fi
}

check_memory() {
  local mib limit file
  mib=$(awk '/^MemTotal:/ { print int($2 / 1024) }' "$root/proc/meminfo")
  for file in memory.max memory/memory.limit_in_bytes; do
    limit=$(grep -x '[0-9]*' "$root/sys/fs/cgroup/$file" 2>/dev/null) || continue
    if [ $((limit >> 20)) -lt "$mib" ]; then mib=$((limit >> 20)); fi
  done
  # The kernel and the firmware keep a part of a machine's 8 GiB.
  [ "$mib" -ge 7000 ] || problem "The build needs 8 GiB of memory, but this machine has $mib MiB."
}

# check_disk DIRECTORY GB
check_disk() {
  local dir=$1 free
  while [ ! -d "$dir" ]; do dir=$(dirname "$dir"); done
  free=$(df -Pk "$dir" 2>/dev/null | awk 'NR == 2 { print int($4 * 1024 / 1e9) }') || return 0
  [ "$free" -ge "$2" ] || problem "The build needs $2 GB of disk space in $dir, which has $free GB free."
}

if [ "$(uname -sm)" = "Linux x86_64" ]; then
  check_system
  check_privileges
  check_memory
  check_disk "$PWD" 2
  # Only the first build fills the caches.
  cache=${NETWORKDRIVER_LAB_CACHE:-${XDG_CACHE_HOME:-${HOME:-}/.cache}/cilium-network-driver/lab}
  [ -d "$cache/kube" ] || check_disk "$cache" 12
else
  problem "The lab needs Linux x86_64, but this is $(uname -sm)."
fi
command -v go >/dev/null || problem "Go is not on the PATH. Install Go 1.26; with sudo, add: env \"PATH=\$PATH\""
[ -n "$problems" ] || exit 0

exec >&2
printf 'make %s cannot run here:\n%s\nInstead, you can:\n' "$target" "$problems"
echo "  - Try the driver on kind, with Docker or Podman: make kind"
if [ "$(uname -s)" = Linux ]; then echo "  - Run the checks that need no root: make check"; fi
if [ "$(uname -m)" = x86_64 ]; then
  echo "  - Open a privileged Debian container, and run \"git config --global safe.directory /src; make $target\" in it:"
  echo "    docker run --rm -it --init --privileged -v \"\$PWD:/src\" -w /src golang:1.26-trixie"
fi
exit 1
