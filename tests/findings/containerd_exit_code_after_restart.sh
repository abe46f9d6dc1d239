#!/bin/sh
# containerd 2.1 forgets the exit code of a container that ends while containerd restarts. Version 1.6 keeps it.
#
# The container's shim outlives containerd and still has the code. At its start, containerd 2.1 takes a shim without
# processes for a leaked one and deletes its task. CRI then reports the exit code 255 with the reason `Unknown`, so a Job
# whose pod has succeeded during an update of containerd counts a failure.
#
# Seen with containerd 1.6.20 from Debian 12 and 2.1.9+ds1-5 from Debian unstable. Output:
#
#     1.6: exit code 7
#     2.1: no task; log: cleaning leaked shim process
#
# Needs root, runc, a static busybox, and Debian 12 with its package lists (`apt-get update`). Fails if the output differs.
set -eu
folder=$(mktemp -d)
daemon=
trap '[ -z "$daemon" ] || kill "$daemon"; rm -rf "$folder"' EXIT
cd "$folder"
mkdir -p lists/partial root/bin
cp "$(command -v busybox)" root/bin/sh
# shellcheck disable=SC2016  # apt replaces the variable
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror unstable main" >sources.list
unstable="-o Dir::Etc::sourcelist=$folder/sources.list -o Dir::Etc::sourceparts=- -o Dir::State::lists=$folder/lists -o Dir::Cache=$folder"
# shellcheck disable=SC2086  # several options
{ apt-get -qq $unstable update && apt-get -qq $unstable download containerd=2.1.9+ds1-5; } 2>/dev/null
apt-get -qq download 'containerd=1.6.20*' 2>/dev/null
dpkg --extract containerd_1.6*.deb 1.6
dpkg --extract containerd_2.1*.deb 2.1
printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n' >config.toml

control() { "$version/usr/bin/ctr" --address "$folder/$version.sock" --namespace "finding-$$" "$@"; }
start() {
    PATH="$folder/$version/usr/bin:$PATH" "$version/usr/bin/containerd" --config config.toml --address "$folder/$version.sock" \
        --root "$folder/$version/root" --state "$folder/$version/state" 2>>"$version.log" &
    daemon=$!
    until control version >/dev/null 2>&1; do sleep 0.1; done
}
stop() { kill "$daemon"; wait "$daemon" || true; daemon=; }

for version in 1.6 2.1; do
    start
    control run --detach --null-io --cgroup '' --rootfs "$folder/root" job /bin/sh -c 'until [ -e /end ]; do sleep 0.1; done; exit 7'
    stop
    touch root/end
    sleep 2
    rm root/end
    start
    if [ -n "$(control tasks list --quiet)" ]; then
        control tasks delete job 2>deleted || true
        echo "$version: $(grep --only-matching 'exit code [0-9]*' deleted)"
    else
        echo "$version: no task; log: $(grep --only-matching 'cleaning leaked shim process' "$version.log")"
    fi >>output
    control containers delete job
    stop
done
cat output
printf '1.6: exit code 7\n2.1: no task; log: cleaning leaked shim process\n' | cmp --quiet - output
