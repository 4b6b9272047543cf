#!/bin/sh
# Writes a signed upgrade package. Arguments: the folder with key.pem, ca.pem and the files, the package, the files.
set -eu
cd "$1"
package=$2
shift 2
for file; do
    echo "!$(stat -c %s "$file") $file"
    cat "$file"
done | gzip -1 >content.gz
{
    printf 'WPK256\0%s\n\0' "$(cat ca.pem)"
    openssl dgst -sha256 -sign key.pem content.gz
    cat content.gz
} >"$package"
