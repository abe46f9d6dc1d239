#!/bin/sh
# The cp of Rust's coreutils cannot copy a directory to a new name with -T, or with the idiom `SOURCE/.`.
#
# Installers use both forms, because they behave the same whether the target exists or not. GNU's cp accepts them. The
# error of -T is the name of a Rust type. A copy into the existing parent directory works.
#
# Seen with Debian 13's rust-coreutils 0.0.30. Output:
#
#     cp -aT source new: cp: StripPrefixError(StripPrefixError(()))
#     cp -a source/. new: cp: No such file or directory (os error 2)
#     cp -a source parent/: copied
#
# Needs mmdebstrap. Fails if the version or the output differs.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
chmod 755 "$folder" && cd "$folder"
mmdebstrap --quiet --variant=extract --include=rust-coreutils trixie root
libraries=$folder/root/usr/lib/$(uname -m)-linux-gnu
cp="$(echo "$libraries"/ld-linux*) --library-path $libraries --argv0 cp root/usr/bin/coreutils"
$cp --version | grep -qx 'cp 0.0.30'

mkdir -p source/folder parent
echo text >source/folder/file
for words in '-aT source new' '-a source/. new' '-a source parent/'; do
    rm -rf new
    # shellcheck disable=SC2086  # the loader, its options, the program and its arguments
    echo "cp $words: $($cp $words 2>&1 && echo copied)"
done | tee seen
cmp - seen <<END
cp -aT source new: cp: StripPrefixError(StripPrefixError(()))
cp -a source/. new: cp: No such file or directory (os error 2)
cp -a source parent/: copied
END
