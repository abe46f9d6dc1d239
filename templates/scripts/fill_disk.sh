# Creates $file in $folder, and lets it grow until the file system has only $free_bytes left for users.
set -eu
fallocate --length 1 -- "$file"
set -- $(stat -f -c '%a %f %S' -- "$folder")
if [ "$free_bytes" -gt 0 ]; then
    size=$(($1 * $3 - free_bytes))
    [ $size -le 0 ] || fallocate --length $size -- "$file"
    exit
fi
# Root can also use the reserved blocks. The file's own metadata needs some, so the last parts are smaller.
size=$(($2 * $3))
while [ $size -ge $3 ]; do
    fallocate --offset "$(stat -c %s -- "$file")" --length $size -- "$file" 2>/dev/null || size=$((size / 2))
done
