# Tests and connects the shared storage (`volume_store.shared`). `Remote` calls one function, and documents it.

# Runs the script $1 with the remaining arguments. It may never end, so it has none of the connection's descriptors.
ask_storage() {
    answer=$(mktemp /run/k8sfromscratch-answer.XXXXXX) || exit
    script=$1; shift
    # The inner shell reports the signal to the file.
    sh -c '"$@"; exit' sh timeout --signal=KILL "$LIMIT_S" sh -c "$script" sh "$@" </dev/null >"$answer" 2>&1
    code=$?
    case $code in
        0) cat "$answer" ;;
        137) echo "it does not respond within $LIMIT_S s" >&2 ;;
        *) tail -n 1 "$answer" >&2 ;;
    esac
    rm "$answer"
    return $code
}

fail='fail() { echo "$*"; exit 1; }'
is_mounted='stat --file-system "$1" >/dev/null && [ "$(findmnt --noheadings --output=TARGET --target "$1" | tail -n 1)" != / ] ||
    fail "no working file system is mounted there"'

require_shared() {
    [ -L "$SHARED" ] || { echo "this machine has no shared storage" >&2; return 1; }
    ask_storage "$fail"'; stat --file-system "$1" >/dev/null && [ -e "$1/$2" ] || fail "it is not mounted, or its folder $3 is missing"' \
        "$SHARED" "$MARK" "$FOLDER"
}

read_shared() { [ ! -L "$SHARED" ] || [ ! -e "$SHARED.json" ] || cat "$SHARED.json"; }

test_shared() { [ -z "$(read_shared)" ] || { read_shared; echo; require_shared 2>&1 || :; }; }

offer_proof() {
    ask_storage "$fail; $is_mounted"'
        problem=$(mkdir -m 700 "$1/$2" 2>&1) || fail "root cannot write to it (${problem##*: }). An NFS export needs rw, and no_root_squash instead of root_squash"' "$@"
}

answer_proof() {
    ask_storage "$fail; $is_mounted"'
        [ -d "$1/$2" ] || fail "it does not show what $4 has written, so it is not the same file system"
        touch "$1/$2/$3" && chown 1:1 "$1/$2/$3" && [ "$(stat -c %u:%g "$1/$2/$3")" = 1:1 ] ||
            fail "root cannot give a file to another user, which pods and restores need. An NFS export needs no_root_squash instead of root_squash"' "$@"
}

find_entries() { ask_storage 'cd "$1" && shift && for entry; do [ ! -e "$entry" ] || echo "$entry"; done' "$@"; }

remove_proof() { ask_storage 'rm -rf --one-file-system "$1/$2"' "$@"; }

# The record is on the standard input. The link comes last, because it lets the kubelet accept pods.
use_shared() {
    mkdir -p "$STATE" && cat >"$SHARED.new" && sync "$SHARED.new" || exit
    ask_storage "$fail; $is_mounted"'; mkdir -p -m 700 "$1/$2" && touch "$1/$2/$3" && sync "$1/$2" "$1"' "$1" "$FOLDER" "$MARK" || exit
    forget_shared "$1" && mv "$SHARED.new" "$SHARED.json" && ln -sT "$1/$FOLDER" "$SHARED" && sync "$STATE"
}

# Keeps the mount point $1. A container runtime creates an empty directory in the place of a missing link.
forget_shared() {
    if [ -L "$SHARED" ]; then rm "$SHARED"; elif [ -d "$SHARED" ]; then rmdir "$SHARED"; fi || exit
    rm -f "$SHARED.json"
    awk -v below="$NFS_MOUNTS/" -v kept="${1-}" 'index($2, below) == 1 && $2 != kept { print $2 }' /proc/self/mounts |
        xargs -r umount --no-canonicalize --lazy
}
