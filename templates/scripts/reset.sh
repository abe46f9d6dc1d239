# Removes our software from a machine. Each step can be repeated. Lines that begin with `kept:` are for the user.
#
#   services ─► pods ─► mounts ─► network ─► data ─► configuration and units ─► users ─► the record

RUNTIMES='(kfs-)?containerd.service|docker.service'

reset() {
    set -e
    cd /
    [ -d "$RECORD" ] || is_installed || return 0
    remember
    # Later steps delete the units, but the next run must still know them.
    { cat "$RECORD/units" 2>/dev/null || :; list_own_units; } | sort -u >"$RECORD/units.new"
    mv "$RECORD/units.new" "$RECORD/units"
    if [ ! -e "$RECORD/restored" ]; then
        stop_units $(grep -vxE "$RUNTIMES" "$RECORD/units" || :)
        remove_pods
        stop_units $(grep -xE "$RUNTIMES" "$RECORD/units" || :)
        unmount
        reset_network
        restore_limits
        [ ! -e /etc/firewalld/zones/k8sfromscratch.xml ] || touch "$RECORD/firewalld"
        remove_data
        restore_files
        touch "$RECORD/restored"
    fi
    systemctl daemon-reload
    reload_network_managers
    for unit in $(cat "$RECORD/units"); do
        systemctl reset-failed "$unit" 2>/dev/null || :
        if grep -qxF "$unit" "$RECORD/active"; then systemctl start "$unit"; fi
    done
    for user in $USERS; do
        if getent passwd "$user" | grep -q ':Kubernetes component:'; then
            userdel "$user"
            ! getent group "$user" >/dev/null || groupdel "$user"
        fi
    done
    name_remains
    xargs -r rmdir <"$RECORD/absent" 2>/dev/null || :
    mv "$RECORD" "$RECORD.new"
    rm -rf "$RECORD.new"
}

is_ours() { grep -qxF "$1" "$RECORD/units"; }

stop_units() {
    for unit; do
        for each in "${unit%.service}.timer" "${unit%.service}.socket" "$unit"; do
            case $(systemctl is-active "$each") in inactive | failed) ;; *) echo "$each" ;; esac
        done
    done | xargs -r systemctl stop
}

# Removes the containers and images of Kubernetes. Those of other programs remain, and so does the runtime's data then.
remove_pods() {
    if { is_ours docker.service || is_ours cri-dockerd.service; } && systemctl start docker.service 2>/dev/null; then
        docker ps --all --quiet --filter label=io.kubernetes.docker.type | xargs -r docker rm --force --volumes >/dev/null
        [ -z "$(docker ps --all --quiet; docker volume ls --quiet; list_other_images)" ] || keep_data /var/lib/docker /run/docker
    fi
    if is_ours kfs-containerd.service && systemctl start kfs-containerd.service 2>/dev/null; then
        empty_containerd /run/k8sfromscratch-containerd
    fi
    if is_ours containerd.service && systemctl start containerd.service 2>/dev/null; then
        empty_containerd /run/containerd
        for namespace in $(ctr namespaces list --quiet | grep -vx k8s.io); do
            [ -z "$(ctr --namespace "$namespace" containers list --quiet; ctr --namespace "$namespace" images list --quiet)" ] ||
                keep_data /var/lib/containerd /run/containerd
        done
    fi
    is_ours kubelet.service || return 0
    systemctl stop kubepods.slice 2>/dev/null || :
    for attempt in $(seq 100); do
        groups=$(find /sys/fs/cgroup -maxdepth 2 -type d \( -name kubepods -o -name kubepods.slice \))
        [ -n "$groups" ] || return 0
        find $groups -name cgroup.procs -exec cat {} + 2>/dev/null | sort -u | grep -vx 0 | xargs -r sh -c 'kill -KILL "$@"' kill 2>/dev/null || :
        find $groups -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.1
    done
    echo "processes of pods do not end in $groups: restart the machine, then run the command again [PODS_REMAIN]" >&2
    return 1
}

# Deletes all that Kubernetes has in the containerd whose socket is in the directory $1.
empty_containerd() (
    export CONTAINERD_ADDRESS=$1/containerd.sock
    ctr='ctr --namespace k8s.io'
    # containerd itself deletes a task that has ended, so some commands find nothing.
    $ctr tasks list --quiet | xargs -r -n 1 -P 8 $ctr tasks delete --force >/dev/null 2>&1 || :
    $ctr containers list --quiet | xargs -r $ctr containers delete >/dev/null 2>&1 || :
    $ctr leases list --quiet | xargs -r $ctr leases delete >/dev/null 2>&1 || :
    $ctr images list --quiet | xargs -r $ctr images delete --sync >/dev/null 2>&1 || :
)

# Prints Docker's images that are not ours. Docker does not record whether a pod or the user has pulled one.
list_other_images() {
    docker images --format '{{.Repository}}:{{.Tag}}' |
        grep -vE '^(k8sfromscratch/|localhost/kfs-(addons|alertmanager|busybox|prometheus):|registry\.k8s\.io/pause:)' || :
}

# A limit that the machine's owner has changed since the deployment remains.
restore_limits() {
    [ -e "$RAISED_LIMITS" ] || return 0
    tac "$RAISED_LIMITS" | while read -r file earlier raised; do
        if [ -w "$file" ] && [ "$(cat "$file")" = "$raised" ]; then echo "$earlier" >"$file"; fi
    done
    rm "$RAISED_LIMITS"
}

keep_data() { printf 'used %s\n' "$@" >>"$RECORD/data"; }

# Prints the mount points below a directory, newest first, with the octal escapes of /proc. The sort of Rust's coreutils
# would print nothing if one name is not UTF-8.
# It leaves out the entry $2 of the directory, with all mounts below that.
list_mounts() {
    awk -v below="$(realpath -m "$1")/" -v entry="${2-}/" '
        { point = $2; gsub(/\\040/, " ", point) }
        index(point, below) == 1 && index(point "/", below entry) != 1 { print $2 }' /proc/self/mounts | tac
}

unmount() {
    is_ours kubelet.service || return 0
    {
        list_mounts /var/lib/kubelet
        list_mounts /run/k8sfromscratch-containerd
        list_mounts "$NFS_MOUNTS"
        [ -n "$KEPT" ] || list_mounts "$VOLUMES/.images"
        if is_ours containerd.service; then
            list_mounts /run/containerd/io.containerd.grpc.v1.cri
            list_mounts /run/containerd/io.containerd.runtime.v2.task/k8s.io
        fi
        grep -q CNI- "$RECORD/iptables" || list_mounts /run/netns | grep /cni- || :
    } | while read -r escaped; do
        point=$(printf %b "$(printf %s "$escaped" | sed 's/\\/\\0/g')")
        # A shared mount is listed twice, and ends at once. `remove` reports a mount that remains.
        umount --no-canonicalize "$point" 2>/dev/null || umount --no-canonicalize --lazy "$point" 2>/dev/null || :
        case $point in /run/netns/*) rm -f "$point" ;; esac
    done
    if [ -d /run/netns ] && [ -z "$(ls -A /run/netns)" ]; then
        ! mountpoint -q /run/netns || umount /run/netns
        rmdir /run/netns
    fi
}

# A mount below a directory could lead to data of the user, so it is an error. It has the arguments of `list_mounts`.
refuse_mounts() {
    mounted=$(list_mounts "$@")
    [ -n "$mounted" ] || return 0
    echo "$1 cannot be removed, because these are mounted:" $mounted "- unmount them, then run the command again [MOUNTS_REMAIN]" >&2
    return 1
}

# Deletes a file or a directory. A mount point and a link to a directory only lose their content.
remove() {
    [ -e "$1" ] || [ -L "$1" ] || return 0
    [ ! -d "$1" ] || refuse_mounts "$1"
    if [ -d "$1" ] && { [ -L "$1" ] || mountpoint -q "$1"; }; then
        find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf --one-file-system {} +
    else
        rm -rf --one-file-system "$1"
    fi
}

remove_beside_volumes() {
    refuse_mounts "$STATE" volumes
    find "$STATE/" -mindepth 1 -maxdepth 1 ! -name volumes ! -name lost+found -exec rm -rf --one-file-system {} +
}

remove_data() {
    if [ -d "$CNI_PLUGINS" ]; then
        find "$CNI_PLUGINS/" -maxdepth 1 -lname '/usr/lib/cni/./*' -delete
        find "$CNI_PLUGINS/" -maxdepth 1 -type f -size -5 -exec grep -q '^# Written by k8sfromscratch' {} \; -delete
    fi
    for entry in $DATA; do
        path=${entry#*:}
        is_ours "${entry%%:*}" || continue
        if ! grep -qxF "used $path" "$RECORD/data"; then
            restore "$path"
        elif [ "${path#/var/lib/}" != "$path" ] && [ -e "$path" ]; then
            echo "kept: $path, which may contain data of other programs"
        fi
    done
    for path in $(set +f; echo $OWN); do
        if [ "$path" = "$STATE" ] && [ -n "$KEPT" ] && [ -n "$(ls -A "$KEPT" 2>/dev/null)" ]; then
            remove_beside_volumes
            echo "kept: the persistent volumes in $KEPT"
        elif [ "$path" = "$STATE" ] && mountpoint -q "$VOLUMES"; then
            remove_beside_volumes
            remove "$VOLUMES"
        else
            remove "$path"
        fi
    done
}

restore() {
    remove "$1"
    if [ -e "$RECORD/files$1" ] || [ -L "$RECORD/files$1" ]; then
        mkdir -p "${1%/*}"
        cp -a "$RECORD/files$1" "${1%/*}/"
    fi
}

restore_files() {
    for entry in $CONFIGURATION; do
        # An interrupted deployment has written the certificates, but not the kubelet's unit.
        if is_ours "${entry%%:*}" || [ "${entry#*:}" = /etc/kubernetes ]; then restore "${entry#*:}"; fi
    done
    for unit in $(cat "$RECORD/units"); do
        timer=${unit%.service}.timer
        socket=${unit%.service}.socket
        for name in "multi-user.target.wants/$unit" "timers.target.wants/$timer" "$unit.d" "$timer" "$unit"; do
            restore "$UNITS/$name"
        done
        case $unit in kfs-*) rm -f "$UNITS/sockets.target.wants/$socket" "$UNITS/$socket" ;; esac
        rm -f "/var/lib/systemd/timers/stamp-$timer"
    done
}

# The other network managers ignore devices that no longer exist.
reload_network_managers() {
    if [ -e "$RECORD/firewalld" ] && systemctl --quiet is-active firewalld.service; then firewall-cmd --quiet --reload; fi
}

name_remains() {
    [ ! -e "$RECORD/partial" ] || echo "kept: its kernel settings, because the record of their original state was lost"
    [ ! -e "$RECORD/packages" ] || echo "kept: the packages that release 0.37.1 has installed, such as containerd"
}
