# Starts a container that ends at once, to find out whether a runtime works. `ContainerCalls` documents the functions.
# IMAGE is the image of the sandboxes, which has BusyBox.

# $1 is the program ctr, and the further arguments are options of `ctr run`.
run_container() {
    ctr=$1; shift
    "$ctr" --namespace k8s.io run --rm --cgroup "/k8sfromscratch-trial-$$" "$@" "$IMAGE" "trial-$$" /bin/busybox true </dev/null 2>&1
}

# $1: the directory that containerd will use. The others are those of `run_trial`. The input is the image in Base64.
# The namespaces end all processes and mounts of the trial, and hide the sockets of another containerd.
try_container() {
    parent=$1; shift
    until [ -d "$parent" ]; do parent=$(dirname "$parent"); done
    folder=$(mktemp -d "$parent/k8sfromscratch-trial.XXXXXX") || exit
    trap 'rm -rf --one-file-system "$folder"' EXIT
    trap 'exit 1' HUP PIPE TERM
    base64 -d >"$folder/image.tar" || exit
    unshare --mount --pid --mount-proc --fork --kill-child sh -c "$SCRIPT"'
        run_trial "$@"' sh "$folder" "$@"
}

# $1: an empty folder, $2: the programs of the node bundle, $3: containerd, $4: its snapshotter, $5: crun or runc.
run_trial() {
    cd "$1" && mount -t tmpfs tmpfs /run || exit
    export PATH="$2:$PATH" CONTAINERD_ADDRESS=/run/containerd/containerd.sock CONTAINERD_SNAPSHOTTER="$4"
    echo 'version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", "io.containerd.nri.v1.nri"]' >config.toml
    "$3" --config config.toml --root "$1/root" --log-level warn 2>log &
    until [ -S "$CONTAINERD_ADDRESS" ]; do
        kill -0 $! 2>/dev/null || { tail -n 3 log >&2; exit 1; }
        sleep 0.05
    done
    output=$(ctr --namespace k8s.io images import --snapshotter "$4" image.tar 2>&1 &&
        run_container ctr --runc-binary "$2/$5" --seccomp --memory-limit $((64 << 20)) --cpus 1) && return
    echo "$output" | tail -n 1 >&2
    grep "snapshotter.v1.$4" log | tail -n 1 >&2
    exit 1
}

# $1: containerd's unit, $2: its configuration, $3: its state directory.
# A sandbox keeps the OCI runtime with which it has started. Only a ctr of containerd's own release writes the same
# specification of a container as containerd.
list_stale_sandboxes() {
    export CONTAINERD_ADDRESS=$3/containerd.sock
    tasks=$3/io.containerd.runtime.v2.task/k8s.io
    own=$(readlink "/proc/$(systemctl show --property=MainPID --value "$1")/exe") || return 0
    own=$(dirname "$own")/ctr
    [ -x "$own" ] || own=ctr
    awk 1 "$tasks"/*/runtime 2>/dev/null | sort -u | while read -r program; do
        if [ -z "$program" ] || grep -qF "\"$program\"" "$2" || run_container "$own" --runc-binary "$program" >/dev/null; then continue; fi
        output=$(run_container "$own") || { echo "containerd starts no container: $output" >&2; exit 1; }
        if command -v "$program" >/dev/null; then state=present; else state=missing; fi
        grep -lxF -- "$program" "$tasks"/*/runtime | while read -r file; do
            bundle=${file%/*}
            grep -qs '"io.kubernetes.cri.container-type":"sandbox"' "$bundle/config.json" || continue
            echo "${bundle##*/} $(read_annotation sandbox-namespace)/$(read_annotation sandbox-name) $state $program"
        done
    done
}

read_annotation() { sed -n "s/.*\"io.kubernetes.cri.$1\":\"\([^\"]*\)\".*/\1/p" "$bundle/config.json"; }

# $1: containerd's state directory. The others are IDs of sandboxes, which may have ended meanwhile.
end_sandboxes() {
    export CONTAINERD_ADDRESS=$1/containerd.sock; shift
    for sandbox; do
        output=$(ctr --namespace k8s.io tasks kill "$sandbox" 2>&1) ||
            case $output in *"not found"*) ;; *) echo "$output" >&2; exit 1 ;; esac
    done
}
