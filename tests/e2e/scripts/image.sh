#!/bin/bash
# Creates an uncompressed image archive from a local binary with deploy/image.sh.
#
#   image.sh collector|mock|pause NAME BINARY ARCHIVE
set -euo pipefail
[ $# = 4 ] || { sed -n '2,4s/^# \?//p' "$0"; exit 2; }
kind=$1 name=$2 binary=$3 archive=$4

case $kind in
collector) flags=() ;;
mock) flags=(--program /usr/bin/e2e --config '{"User": "65532:65532", "Entrypoint": ["/usr/bin/e2e", "mock"]}') ;;
pause) flags=(--program /bin/sleep --config '{"Cmd": ["/bin/sleep", "2147483647"]}') ;;
*) echo "image.sh: unknown image $kind" >&2 && exit 2 ;;
esac

# Debug information is about half of a debug build, and every node would have to unpack it.
trap 'rm -f "$archive.binary"' EXIT
strip -o "$archive.binary" "$binary"
"$(dirname "$0")/../../../deploy/image.sh" --gzip 0 "${flags[@]}" "$name" "$archive" "$archive.binary"
