#!/bin/bash
# Packs a binary and its shared libraries into a single-layer image archive in the format of `docker save`.
#
#   image.sh collector|mock|pause NAME BINARY ARCHIVE
#
# The collector image has the same layout, user and entry point as the one that the Dockerfile builds.
set -euo pipefail
[ $# = 4 ] || { sed -n '2,6s/^# \?//p' "$0"; exit 2; }
kind=$1 name=$2 binary=$3 archive=$4
umask 022
work=$(mktemp -d "$archive.XXXXXX")
trap 'rm -rf "$work"' EXIT
root=$work/root

case $kind in
collector)
	program=/usr/bin/collector
	config='{"User": "473:473", "WorkingDir": "/home/nonroot", "Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
		"Volumes": {"/var/lib/collector": {}}, "Entrypoint": ["/usr/bin/collector"],
		"Cmd": ["run", "--server.http.listen-addr=0.0.0.0:12345", "--storage.path=/var/lib/collector", "/etc/collector/config.alloy"]}'
	;;
mock) program=/usr/bin/e2e config='{"User": "65532:65532", "Entrypoint": ["/usr/bin/e2e", "mock"]}' ;;
pause) program=/bin/sleep config='{"Cmd": ["/bin/sleep", "2147483647"]}' ;;
*) echo "image.sh: unknown image $kind" >&2 && exit 2 ;;
esac

install -D "$binary" "$root$program"
# Debug information is about half of a debug build, and every node would have to unpack it.
strip "$root$program"
# Unlike the released binary, a local build is linked dynamically.
for library in $(ldd "$binary" 2>/dev/null | grep -o '/[^ ]*' || true); do install -D "$library" "$root$library"; done
install -d -m 1777 "$root/tmp"
install -d "$root/etc" "$root/var/lib" "$root/home/nonroot" "$work/owned/var/lib/collector"
printf 'root:x:0:0:root:/root:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/home/nonroot:/sbin/nologin\n' >"$root/etc/passwd"
roots=/etc/ssl/certs/ca-certificates.crt
[ ! -f $roots ] || install -D -m 644 $roots "$root$roots"

tar --numeric-owner --owner 0 --group 0 -C "$root" -cf "$work/layer.tar" .
tar --numeric-owner --owner 473 --group 473 -C "$work/owned" -rf "$work/layer.tar" ./var/lib/collector
architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
printf '{"architecture": "%s", "os": "linux", "config": %s, "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}' \
	"$architecture" "$config" "$(sha256sum <"$work/layer.tar" | cut -d' ' -f1)" >"$work/config.json"
printf '[{"Config": "config.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]' "$name" >"$work/manifest.json"
tar -C "$work" -cf "$archive" manifest.json config.json layer.tar
