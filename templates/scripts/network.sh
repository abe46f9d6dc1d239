# Removes the devices, routes and firewall rules of the pod network. It needs the functions of `remember.sh`.

reset_network() {
    note_plugin
    [ ! -e "$RECORD/plugin" ] || remove_plugin
    if has ip; then
        for range in $(sed -n 's/^FLANNEL_\(IPV6_\)\?NETWORK=//p' /run/flannel/subnet.env 2>/dev/null); do
            case $range in *:*) ip -6 route flush root "$range" ;; *) ip -4 route flush root "$range" ;; esac
        done
        for link in $LINKS; do
            if [ -e "/sys/class/net/$link" ] && ! grep -qxF "$link" "$RECORD/links"; then
                for port in $(ls "/sys/class/net/$link/brif" 2>/dev/null); do ip link delete "$port" 2>/dev/null || :; done
                ip link delete "$link"
            fi
        done
    fi
    for program in iptables ip6tables; do
        if has $program; then remove_chains $program; fi
    done
    if has nft; then remove_tables; fi
    while read -r file value; do
        [ ! -e "$file" ] || [ "$(cat "$file")" = "$value" ] || echo "$value" >"$file"
    done <"$RECORD/sysctls"
}

# Records that a published network plugin has come with our cluster. A later step deletes its configuration.
note_plugin() {
    is_ours kubelet.service && ! grep -qxF 'used /etc/cni' "$RECORD/data" || return 0
    for file in $(set +f; echo $PLUGIN_CONFIGURATIONS); do
        [ ! -e "$file" ] || touch "$RECORD/plugin"
    done
}

# These plugins clean up nothing when their pods end. Their programs of BPF would still redirect the machine's packets.
remove_plugin() {
    for path in $(set +f; echo $PLUGIN_PATHS); do
        list_mounts "$path" | xargs -r umount
        remove "$path"
    done
    has ip || return 0
    for link in $(ls /sys/class/net | grep -vxFf "$RECORD/links"); do
        for pattern in $PLUGIN_DEVICES; do
            case $link in $pattern) [ ! -e "/sys/class/net/$link" ] || ip link delete "$link" || echo "kept: the device $link" ;; esac
        done
    done
    for family in -4 $([ ! -e /proc/net/if_inet6 ] || echo -6); do
        ip $family route flush proto 80  # Calico's
        ip $family rule show | sed -n 's/^\([0-9]*\):.* lookup \(200[45]\).*/\1 \2/p' | while read -r priority table; do
            ip $family rule delete priority "$priority" lookup "$table"  # Cilium's
            ip $family route flush table "$table" 2>/dev/null || :
        done
    done
}

# Removes flannel's chain, and those of the CNI plugin portmap unless another program, such as Podman, had them first.
remove_chains() {
    chains='FLANNEL-FWD|CNI-HOSTPORT-[A-Z]+|CNI-DN-[0-9a-f]+'
    if grep -q CNI-HOSTPORT- "$RECORD/iptables"; then chains=FLANNEL-FWD; fi
    [ ! -e "$RECORD/plugin" ] || chains="$chains|$PLUGIN_CHAINS"
    for table in $($1-save 2>/dev/null | sed -n 's/^\*//p'); do
        rules=$($1 --wait --table "$table" --list-rules)
        echo "$rules" | grep -Eq "^-N ($chains)$" || continue
        {
            echo "*$table"
            printf '%s\n' "$rules" | sed -En "/^-A ($chains) /d; / -j ($chains)$/s/^-A/-D/p"
            echo "$rules" | sed -En "s/^-N ($chains)$/-F \1/p"
            echo "$rules" | sed -En "s/^-N ($chains)$/-X \1/p"
            echo COMMIT
        } | $1-restore --wait --noflush
    done
}

# Removes our tables, and those that iptables has created for our rules if they are now without effect.
remove_tables() {
    nft list tables 2>/dev/null | grep -vxFf "$RECORD/tables" | while read -r _ family name; do
        case " $NFT_TABLES " in
        *" $name "*) ;;
        *)
            case "$family $name" in ip\ filter | ip6\ filter | ip\ nat | ip6\ nat | ip*\ raw | ip*\ mangle) ;; *) continue ;; esac
            ! nft list table "$family" "$name" | grep -Evq '^\s*(table |chain |\}|#|type .* policy accept;$|$)' || continue
            ;;
        esac
        nft delete table "$family" "$name"
    done
}
