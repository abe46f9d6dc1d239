# Locks the machine for the process $3, by default the SSH server's. Without the holder in $2, it only reads.
# Prints `free`, `held PID HOLDER`, or `unsupported` if it finds no SSH server's process.

file=$1 holder=$2 own=$3 tries=$4
# Prints the start time of a living process, because process IDs are used again.
started() { read -r stat 2>/dev/null </proc/$1/stat && set -- ${stat##*) } && [ $1 != Z ] && echo ${20}; }
if [ -z "$own" ]; then
    own=$$
    while [ $own -gt 1 ]; do
        read -r name </proc/$own/comm
        case $name in sshd*|dropbear) break;; esac
        read -r stat </proc/$own/stat; set -- ${stat##*) }; own=$2
    done
fi
if [ -n "$holder" ]; then
    [ $own -gt 1 ] || { echo unsupported; exit; }
    umask 077; exec 9>>"$file"; flock 9 || exit
fi
while read -r pid since other 2>/dev/null <"$file" && [ $pid != $own ] && [ "$(started $pid)" = "$since" ]; do
    [ $((tries -= 1)) -gt 0 ] || { echo held $pid "$other"; exit; }
    sleep 0.1
done
[ -z "$holder" ] || echo $own $(started $own) "$holder" >"$file"
echo free
