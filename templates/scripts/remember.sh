# Saves what a machine has before the first deployment. `provisioning.system.RESET` has the lists.
#
#   files/       copies of units, CONFIGURATION and empty DATA
#   data         `used PATH` or `empty PATH` for DATA
#   active       the running services
#   sysctls, links, tables, iptables                            the kernel's state
#   absent       the PARENTS that do not exist
#   partial      exists if our software was there without a record; the other files are then empty

set -fu
export LC_ALL=C
RECORD=$ORIGINAL_STATE

has() { command -v "$1" >/dev/null; }

list_own_units() { grep -rls --include='*.service' ^Environment=KFS_INPUTS= $UNITS | sed -n "s|^$UNITS/\([^/]*\)$|\1|p"; }

is_installed() { [ -n "$(list_own_units)" ] || [ -e /etc/sysusers.d/k8sfromscratch.conf ]; }

# Rust's cp fails with -T: tests/findings/uutils_cp_no_target_directory.sh.
save() { mkdir -p "files${1%/*}" && cp -a "$1" "files${1%/*}/"; }

remember() (
    set -e
    [ ! -d "$RECORD" ] || exit 0
    fresh=$RECORD.new
    rm -rf "$fresh"
    mkdir -m 700 "$fresh"
    cd "$fresh"
    mkdir files
    touch absent data active sysctls links tables iptables
    if is_installed; then
        touch partial
        printf 'used %s\n' /var/lib/containerd /run/containerd /etc/containerd /var/lib/docker /run/docker >data
    else
        for entry in $UNITS $CONFIGURATION; do
            path=${entry#*:}
            [ ! -e "$path" ] || save "$path"
        done
        for entry in $DATA; do
            path=${entry#*:}
            if [ ! -e "$path" ]; then :
            elif [ -n "$(find "$path/" -mindepth 1 ! -type d -print -quit)" ]; then echo "used $path"
            else echo "empty $path" && save "$path"; fi
        done >data
        for path in $PARENTS; do [ -e "$path" ] || echo "$path"; done >absent
        systemctl list-units --type=service --state=active --plain --no-legend | cut -d ' ' -f 1 >active
        for key in $SYSCTLS; do
            file=/proc/sys/$(echo "$key" | tr . /)
            [ ! -e "$file" ] || echo "$file $(cat "$file")"
        done >sysctls
        ls /sys/class/net >links
        if has nft; then nft list tables >tables || :; fi
        for program in iptables-save ip6tables-save; do
            if has $program; then $program 2>/dev/null || :; fi
        done >iptables
    fi
    [ -e partial ] || sync data
    find files -type f -exec sync {} +
    mv "$fresh" "$RECORD"
)
