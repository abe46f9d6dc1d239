# Copies the directories of volumes with GNU tar. `Remote` calls one function, and documents it.
#
#   tar | gzip ─► $SPOOL/chunk ─► control host ─► $SPOOL/chunk ─► gzip | tar ─► $VOLUMES/.incoming/NAME ─► $VOLUMES/NAME
#
# tar runs as a transient service, and at most two chunks wait in memory. So a machine with a full disk can send.

SPOOL=/run/k8sfromscratch-volume
UNIT=kfs-volume-transfer
OPTIONS='--numeric-owner --acls --xattrs --xattrs-include=user.* --xattrs-include=trusted.* --xattrs-include=security.capability'
# Waits until a condition is true. A transfer ends after ten minutes without the control host.
AWAIT='await() { n=12000; until eval "$1"; do [ $((n -= 1)) -gt 0 ] || exit 3; sleep 0.05; done; }'

# Prints the path $1, or its nearest parent that exists.
find_existing() (
    directory=$1
    until [ -d "$directory/" ]; do directory=${directory%/*}; done
    echo "$directory/"
)

# Deletes a copy. If it is the link to an image, the kubelet deletes that: see `volume_store`.
erase() {
    [ ! -L "$1" ] || { image=$(readlink "$1") && image=${image%/root/*} && { [ ! -d "$image" ] || touch "$image/erased"; }; } || exit
    rm -rf --one-file-system "$1"
}

# du fails if a pod deletes a file meanwhile.
measure() { if [ -d "$1" ]; then du -s -B1 "$1/" 2>/dev/null | cut -f 1; else echo 0; fi; }

is_shared() { [ "$(stat -c %d "$(find_existing "$VOLUMES")")" = "$(stat -c %d "$(find_existing "$1")")" ]; }

measure_volumes() {
    df -B1 --output=size,avail,itotal,iavail "$(find_existing "$VOLUMES")" | tail -n 1
    measure "$VOLUMES/.incoming"
    images=/var/lib/containerd
    [ ! -e "$UNITS/cri-dockerd.service" ] || images=/var/lib/docker
    echo shared $(is_shared /var/lib/kubelet && echo nodefs) $(is_shared $images && echo imagefs)
    for name in $(list_volumes "$@"); do
        echo "$name $(measure "$VOLUMES/$name") $(find "$VOLUMES/$name/" -printf '\n' 2>/dev/null | grep -c '')"
    done
}

list_volumes() { for name; do [ ! -d "$VOLUMES/$name" ] || echo "$name"; done; }

find_upload() { [ ! -d "$VOLUMES/.incoming/$1" ] || echo "$1"; }

end_transfer() {
    systemctl stop $UNIT 2>/dev/null
    rm -rf $SPOOL
}

begin_transfer() {
    end_transfer
    mkdir -m 700 $SPOOL && cd $SPOOL || exit
    printf '%s\n' "set -f -o pipefail; $AWAIT" "( $1 ) 2>errors" 'echo $? >status.new; mv status.new status' >script
    systemd-run --quiet --collect --unit=$UNIT --working-directory=$SPOOL --setenv=LC_ALL=C "$(command -v bash)" script
}

# Waits for the condition, or for the end of the transfer. Fails with the errors of tar.
await_transfer() {
    cd $SPOOL && eval "$AWAIT" && await "$1 || [ -e status ]" || exit
    [ ! -e status ] || [ "$(cat status)" = 0 ] || { tail -n 5 errors >&2; exit 1; }
}

# tar's exit code 1 means that files have changed while it read them. $3 is the purpose of a snapshot to read instead.
begin_download() {
    source=$VOLUMES/$1
    [ -z "${3-}" ] || source=$(dirname "$(readlink "$source")")/.$3/$1
    pack="tar --create --format=posix --sparse $OPTIONS --directory=$source . || { [ \$? = 1 ] && touch changed; }"
    offer="$AWAIT; cat >chunk.new && await \"[ ! -e chunk ]\" && mv chunk.new chunk"
    begin_transfer "{ $pack; } | gzip -1 | SHELL=/bin/sh split --bytes=${2}M --filter='$offer'"
}

download_chunk() {
    await_transfer '[ -e chunk ]'
    if [ -e chunk ]; then base64 -w 8000 chunk && rm chunk; elif [ -e changed ]; then echo :changed; else echo :end; fi
}

# The copy has a hidden name until it is complete. After `cancel_upload`, that can be the link to a new image.
begin_upload() {
    mkdir -p "${VOLUMES%/*}" && (umask 077 && mkdir -p "$VOLUMES/.incoming/.$1") || exit
    collect="while await '[ -e chunk ] || [ -e end ]'; [ -e chunk ]; do cat chunk && rm chunk || exit; done"
    unpack="tar --extract --same-permissions --delay-directory-restore $OPTIONS --directory=$VOLUMES/.incoming/.$1"
    begin_transfer "$collect | gzip -d | { $unpack && cat >/dev/null || { echo 2 >status; exit 2; }; } && sync -f $VOLUMES/.incoming/.$1/"
}

upload_chunk() { cd $SPOOL && base64 -d >chunk.new && await_transfer '[ ! -e chunk ]' && mv chunk.new chunk; }

end_upload() {
    touch $SPOOL/end && await_transfer false && end_transfer || exit
    cd "$VOLUMES/.incoming" && mv -T ".$1" "$1" && sync .
}

cancel_upload() {
    end_transfer
    erase "$VOLUMES/.incoming/.$1" || exit
    [ ! -d "$VOLUMES/.incoming/$1" ] || mv -T "$VOLUMES/.incoming/$1" "$VOLUMES/.incoming/.$1" || exit
    erase "$VOLUMES/.incoming/.$1"
}

# Prints the processes that have the volume or a part of it mounted. The mounts in the kubelet's directory do not count.
# NFS shows the mounted directory as the device.
list_volume_users() (
    cd /proc || exit
    grep -HsE "^([^ ]+ ){3}[^ ]*/$1[/ ]| - nfs4? [^ ]*/$1[/ ]" [0-9]*/mountinfo | grep -v /kubelet/ | cut -d / -f 1 | sort -u |
        while read -r process; do ! grep -qs kubepods "$process/cgroup" || echo "$process"; done
)

kill_volume_users() { for process in $(list_volume_users "$1"); do kill -KILL "$process" 2>/dev/null || :; done; }

kill_shared_users() { kill_volume_users 'shared-[0-9a-f-]{36}'; }

end_volume_users() {
    kill_volume_users "$1"
    awk -v name="/$1/" 'index($4 "/", name) && index($5, "/kubelet/") { print $5 }' /proc/self/mountinfo |
        sort -ru | xargs -r umount --lazy
}

# Ends the containers that use the present directory of the volume $1, and moves it into the folder $2.
# A running kubelet can start a container between these steps, so they end twice.
set_volume_aside() {
    [ -e "$VOLUMES/$1" ] || [ -L "$VOLUMES/$1" ] || return 0
    cd "$VOLUMES" && end_volume_users "$1" || exit
    mkdir -p -m 700 ".$2" && mv --backup=numbered "$1" ".$2/" && sync . && end_volume_users "$1"
}

use_uploaded_volume() {
    [ -d "$VOLUMES/.incoming/$1" ] || { ls -d "$VOLUMES/$1" >/dev/null; exit; }
    set_volume_aside "$@" && cd "$VOLUMES" || exit
    mv -T ".incoming/$1" "$1" && sync .
}
