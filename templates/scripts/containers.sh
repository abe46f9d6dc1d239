# Starts a container that ends at once, to find out whether a new machine can run pods. `ContainerCalls` documents it.
# IMAGE is the image of the sandboxes, which has BusyBox. SCRIPT is the text of this file.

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
    output=$({
        ctr images import --snapshotter "$4" image.tar &&
            ctr run --rm --runc-binary "$2/$5" --seccomp --memory-limit $((64 << 20)) --cpus 1 \
                --cgroup /k8sfromscratch-trial "$IMAGE" trial /bin/busybox true
    } 2>&1) && return
    echo "$output" | tail -n 1 >&2
    grep "snapshotter.v1.$4" log | tail -n 1 >&2
    exit 1
}
