# The steps of procedures that need no Python. `Remote` calls one function, and documents it.

PARTS="$ETCD_DATA/db $ETCD_DATA/wal"
STAGED=$ETCD_DATA/restored

# Prints those of the named services that a deployment has installed.
select_own() { for name; do ! grep -qs KFS_INPUTS "$UNITS/$name.service" || echo "$name.service"; done; }

move_to() {
    folder=$1; shift
    for path; do
        if [ -e "$path" ]; then mkdir -p -m 700 "$folder" && mv --backup=numbered "$path" "$folder/" || exit; fi
    done
}

stop_services() { for unit in $(select_own "$@"); do systemctl stop "$unit" || exit; done; }

# The services in $1 are deleted, and those in $2 only stopped.
remove_services() {
    gone=$(select_own $1)
    all=$(select_own $1 $2)
    [ -z "$gone" ] || systemctl --quiet --no-reload disable $gone || exit
    [ -z "$all" ] || systemctl stop $all || exit
    [ -z "$gone" ] || { cd "$UNITS" && rm $gone && sync . && systemctl daemon-reload; }
}

set_data_aside() { move_to "$ETCD_DATA/$1" $PARTS; }

discard_member() { systemctl stop etcd.service && set_data_aside "removed-$(date +%Y%m%d-%H%M%S)"; }

forget_kubelet_certificates() { rm -f /var/lib/kubelet/pki/kubelet-*-current.pem; }

# The apiserver's unit goes last, because it shows the next run that the step is not complete.
remove_control_plane() {
    set -e
    cd "$UNITS"
    units=
    for service in $(select_own "$@"); do
        [ ! -e "${service%.service}.timer" ] || units="$units ${service%.service}.timer"
        units="$units $service"
    done
    [ -z "$units" ] || systemctl --quiet disable --now $units
    (
        cd "$KUBERNETES"
        rm -rf keys.json admin.conf super-admin.conf encryption.yaml audit-policy.yaml authentication.yaml scheduler.* \
            controller-manager.kubeconfig manifests.d backup external-etcd before-* \
            pki/etcd pki/apiserver* pki/front-proxy-* pki/sa.* pki/signer-ca.* pki/trusted-ca.crt pki/registry.*
    )
    rm -rf $PARTS "$ETCD_DATA"/removed-* "$ETCD_DATA"/before-*
    rm -f $units
    systemctl daemon-reload
}

# A connection that breaks also ends the input. Only the last line of the keys is a single brace.
write_keys() {
    umask 077 && cat >"$KEYS.new" || exit
    grep -qx '}' "$KEYS.new" || { echo "the keys have not arrived completely: run the command again" >&2; exit 1; }
    sync "$KEYS.new" && mv "$KEYS.new" "$KEYS" && sync "$KUBERNETES"
}

# Prints `ADDRESS PORT open` or `ADDRESS PORT blocked` for each pair in $2 and $3. A closed port prints nothing.
probe_ports() {
    command -v bash >/dev/null && command -v timeout >/dev/null || { echo "bash or timeout is missing" >&2; exit 1; }
    for address in $2; do
        for port in $3; do
            (
                text=$(LC_ALL=C timeout "$1" bash -c ": </dev/tcp/$address/$port" 2>&1)
                case "$? $text" in
                0*) echo "$address $port open" ;;
                124* | *"No route"* | *unreachable*) echo "$address $port blocked" ;;
                esac
            ) &
        done
    done
    wait
}

# Runs a command again while its error names a lock, for at most 15 minutes. Timers also install updates.
outwait_lock() {
    for _ in $(seq 450); do
        output=$(LC_ALL=C "$@" 2>&1 </dev/null) && return
        status=$?
        case $output in *"Could not get lock"* | *"lock was locked"* | *"is locked"* | *"locked by"*) sleep 2 ;; *) break ;; esac
    done
    echo "$output" | tail -n 20 >&2
    return $status
}

# Sets `manager`. The package manager gets the cluster's proxy, and continues if the connection breaks.
find_package_manager() {
    trap '' HUP PIPE
    export DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l
    if [ -e "$KUBERNETES/proxy.env" ]; then
        . "$KUBERNETES/proxy.env"
        export http_proxy="$HTTP_PROXY" https_proxy="$HTTPS_PROXY" no_proxy="$NO_PROXY"
    fi
    for manager in apt-get dnf zypper; do ! command -v $manager >/dev/null || return 0; done
    echo "the machine has none of apt-get, dnf and zypper: update it yourself, and reboot without --update" >&2
    exit 1
}

# dnf waits for its lock by itself. apt refuses to work after an interrupted dpkg.
prepare_update() {
    find_package_manager
    case $manager in
    apt-get) outwait_lock dpkg --force-confold --configure -a && outwait_lock apt-get -qq --error-on=any update ;;
    dnf) outwait_lock dnf --assumeyes --refresh makecache ;;
    zypper) outwait_lock zypper --non-interactive refresh ;;
    esac
}

# Keeps changed configuration files. A new kernel is a new package. zypper ends with 102 if a reboot must follow, and
# with 103 if it has updated only itself.
update_system() {
    find_package_manager
    keep='-o DPkg::Options::=--force-confdef -o DPkg::Options::=--force-confold'
    case $manager in
    apt-get) outwait_lock apt-get -qq -y $keep --with-new-pkgs upgrade ;;
    dnf) outwait_lock dnf --assumeyes upgrade ;;
    zypper) outwait_lock zypper --non-interactive update || case $? in 102) ;; 103) update_system ;; *) exit 1 ;; esac ;;
    esac
}

# A container has the boot ID of its host, but its own process 1.
identify_boot() { echo "$(cat /proc/sys/kernel/random/boot_id) $(cut -d ' ' -f 22 /proc/1/stat)"; }

test_disk() { mkdir -p "$STATE" && echo test >"$STATE/disk-test" && rm "$STATE/disk-test"; }

reboot_soon() { systemd-run --quiet --on-active=1 --timer-property=AccuracySec=100ms systemctl reboot && identify_boot; }

# Restores

read_free_bytes() {
    directory=$ETCD_DATA
    [ -d "$directory" ] || directory=/var/lib
    df -B1 --output=avail "$directory/" | tail -n 1
}

begin_staging() { umask 077 && rm -rf "$STAGED" && mkdir -p "$STAGED/db"; }

stage_chunk() { base64 -d >>"$STAGED/data.gz"; }

# On a new machine, the files belong to root until systemd gives the directory to the user etcd.
end_staging() {
    umask 077 && cd "$STAGED" && gzip -dc data.gz >db/data.mdb && rm data.gz &&
        chown -R --reference="$ETCD_DATA" . && sync db/data.mdb db . ..
}

cancel_staging() { rm -rf "$STAGED"; }

use_staged_data() { mv -T "$STAGED/db" "$ETCD_DATA/db" && rmdir "$STAGED" && sync "$ETCD_DATA"; }

block_deployments() { touch "$ETCD_DATA/restore-unfinished" && sync "$ETCD_DATA"; }

allow_deployments() { rm "$ETCD_DATA/restore-unfinished" && sync "$ETCD_DATA"; }

forget_releases() {
    rm -rf "$STATE/release" "$VENV.undo" "$VENV.previous" && mkdir -p "$STATE/release" && touch "$STATE/release/restored"
}

set_keys_aside() {
    folder=$KUBERNETES/$1; shift
    move_to "$folder" "$KEYS" "$EXTERNAL_ETCD" "$@"
}

# Unpacks the machine tool into the folder $1, in which Python can keep its bytecode. Another run may do the same.
unpack_tool() {
    umask 077 && mkdir -p "$1.$$" && base64 -d >"$1.$$.zip" && "$PYTHON" -I -m zipfile -e "$1.$$.zip" "$1.$$" || exit
    mv --no-target-directory "$1.$$" "$1" 2>/dev/null
    rm -rf "$1.$$" "$1.$$.zip"
}
