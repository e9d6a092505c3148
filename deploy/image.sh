#!/bin/bash
# Writes an OCI image archive without a container engine or a base image.
#
#   image.sh [--gzip LEVEL] [--license FILE]... [--root | --alloy] [--program PATH --config JSON] NAME:TAG ARCHIVE BINARY...
#
# The archive has one image for each binary's architecture. By default, an image has the layout, user and entry point of
# the one that the Dockerfile builds. SOURCE_DATE_EPOCH sets all timestamps.
set -euo pipefail
export LC_ALL=C
umask 022

level=6
licenses=()
program=/usr/bin/collector
common='"Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"], "ExposedPorts": {"12345/tcp": {}}, "Entrypoint": ["/usr/bin/collector"]'
config='{'$common', "User": "473:473", "WorkingDir": "/home/nonroot", "Volumes": {"/var/lib/collector": {}},
	"Cmd": ["run", "--server.http.listen-addr=0.0.0.0:12345", "--storage.path=/var/lib/collector", "/etc/collector/config.alloy"]}'
alloy_config='{'$common', "User": "0:0", "WorkingDir": "/", "Cmd": ["run", "/etc/alloy/config.alloy", "--storage.path=/var/lib/alloy/data"]}'
while [ $# -ge 2 ]; do
	case $1 in
	--gzip) level=$2 ;; # 0 disables compression
	--license) licenses+=("$2") ;;
	--program) program=$2 ;;
	--config) config=$2 ;;
	--root) config=${config/473:473/0:0} && shift && continue ;;
	--alloy) config=$alloy_config && shift && continue ;; # the user, directory and command of Alloy's image
	*) break ;;
	esac
	shift 2
done
[ $# -ge 3 ] || { sed -n '2,7s/^# \?//p' "$0"; exit 2; }
name=$1 archive=$2 epoch=${SOURCE_DATE_EPOCH:-0}
shift 2
work=$(mktemp -d "$archive.XXXXXX")
trap 'rm -rf "$work"' EXIT
layout=$work/layout types=application/vnd.oci.image
mkdir -p "$layout/blobs/sha256"

create_tar() { tar --format=gnu --sort=name --mtime="@$epoch" --numeric-owner --owner "$1" --group "$1" "${@:2}"; }
digest() { sha256sum <"$1" | cut -d' ' -f1; }
# Moves a file into the layout, and sets $blob to its path and $descriptor to the fields that refer to it.
store() { # FILE MEDIA_TYPE
	local hash
	hash=$(digest "$1")
	blob=blobs/sha256/$hash descriptor="\"mediaType\": \"$types.$2\", \"digest\": \"sha256:$hash\", \"size\": $(stat -c %s "$1")"
	mv "$1" "$layout/$blob"
}

populate() { # ROOT BINARY
	local root=$1 binary=$2 libc library certificates=/usr/share/ca-certificates/mozilla
	install -D "$binary" "$root$program"
	[ ${#licenses[@]} = 0 ] || install -D -m 644 -t "$root/usr/share/licenses/collector" "${licenses[@]}"
	# Release binaries are static, but the end-to-end suite also uses local builds.
	if [[ $(readelf --program-headers "$binary") = *' INTERP '* ]]; then
		# The image has no ld.so.cache, so a library from another prefix is found only next to libc.
		libc=$(ldd "$binary" | awk '/libc[.].* => / { print $3 }')
		for library in $(ldd "$binary" | awk '/ => / { print $3 }'); do install -D -t "$root${libc%/*}" "$library"; done
		for library in $(ldd "$binary" | awk '$1 ~ /^\// { print $1 }'); do install -D "$library" "$root$library"; done
	fi
	install -d "$root"/{etc/ssl/certs,home,usr/share,var/lib}
	if [ "$config" = "$alloy_config" ]; then
		install -d "$root/bin"
		ln -s "$program" "$root/bin/alloy"
	fi
	# Without --storage.path, data is stored in the working directory.
	install -d -m 1777 "$root"/{tmp,home/nonroot}
	printf '%s:/sbin/nologin\n' root:x:0:0:root:/root collector:x:473:473:collector:/var/lib/collector \
		nonroot:x:65532:65532:nonroot:/home/nonroot >"$root/etc/passwd"
	printf '%s\n' root:x:0: collector:x:473: nonroot:x:65532: >"$root/etc/group"
	# The bundle in /etc/ssl is not copied, because it includes the private authorities of the build machine.
	[ ! -d $certificates ] || awk 1 $certificates/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
	if [ -d /usr/share/zoneinfo ]; then
		cp -r /usr/share/zoneinfo "$root/usr/share"
		rm -rf "$root"/usr/share/zoneinfo/{localtime,posix,right}
	fi
}

manifests=
install -d "$work"/owned/var/lib/{alloy/data,collector}
for binary in "$@"; do
	case $(readelf --file-header "$binary") in
	*Machine:*X86-64*) architecture=amd64 ;;
	*Machine:*AArch64*) architecture=arm64 ;;
	*) echo "image.sh: $binary is not an amd64 or arm64 executable" >&2 && exit 1 ;;
	esac
	platform="\"architecture\": \"$architecture\", \"os\": \"linux\""
	populate "$work/$architecture" "$binary"
	create_tar 0 -C "$work/$architecture" -cf "$work/layer" .
	create_tar 473 -C "$work/owned" -rf "$work/layer" ./var/lib/{alloy,collector}
	printf '{"created": "%s", %s, "config": %s, "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}' \
		"$(date -u -d "@$epoch" +%FT%TZ)" "$platform" "$config" "$(digest "$work/layer")" >"$work/config"
	if [ "$level" = 0 ]; then
		store "$work/layer" layer.v1.tar
	else
		gzip --no-name "-$level" "$work/layer"
		store "$work/layer.gz" layer.v1.tar+gzip
	fi
	layer=$descriptor layer_blob=$blob
	store "$work/config" config.v1+json
	# Docker's classic image store reads only this file, which cannot describe more than one architecture.
	[ -e "$layout/manifest.json" ] ||
		printf '[{"Config": "%s", "RepoTags": ["%s"], "Layers": ["%s"]}]' "$blob" "$name" "$layer_blob" >"$layout/manifest.json"
	printf '{"schemaVersion": 2, "mediaType": "%s", "config": {%s}, "layers": [{%s}]}' \
		$types.manifest.v1+json "$descriptor" "$layer" >"$work/manifest"
	store "$work/manifest" manifest.v1+json
	manifests+="${manifests:+, }{$descriptor, \"platform\": {$platform}}"
done

index() { printf '{"schemaVersion": 2, "mediaType": "%s", "manifests": [%s]}' $types.index.v1+json "$1"; }
index "$manifests" >"$work/index"
store "$work/index" index.v1+json
index "{$descriptor, \"annotations\": {\"io.containerd.image.name\": \"$name\", \"org.opencontainers.image.ref.name\": \"${name##*:}\"}}" \
	>"$layout/index.json"
echo '{"imageLayoutVersion": "1.0.0"}' >"$layout/oci-layout"
create_tar 0 -C "$layout" -cf "$archive" oci-layout index.json manifest.json blobs
