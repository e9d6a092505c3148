#!/bin/bash
# A Debian 13 guest with systemd, cgroup v2 and Docker, under software emulation and without a network.
#
#   guest.sh build DIR              create the disk
#   guest.sh up DIR                 boot or resume, and wait until the guest accepts commands
#   guest.sh run DIR [COMMAND...]   run a shell command, or the script on standard input, as root in the guest
#   guest.sh pause DIR              stop the guest and its clock
#   guest.sh down DIR               power off, and discard the changes to the disk
#
# DIR/share is /share in the guest. GUEST_TIMEOUT limits the boot and each command (1800 seconds).
set -euo pipefail

usage() { sed -n '2,10s/^# \?//p' "$0" >&2 && exit 2; }
fail() { echo "guest.sh: $*" >&2 && exit 125; }
is_running() { [ -f "$dir/pid" ] && grep -qsaF "$dir/pid" "/proc/$(<"$dir/pid")/cmdline"; }

await() { # FILE
	local deadline=$((SECONDS + ${GUEST_TIMEOUT:-1800}))
	until [ -s "$1" ]; do
		is_running || fail "the guest is not running; see $dir/console.log"
		[ $SECONDS -lt $deadline ] || fail "timed out waiting for $1"
		sleep 0.5
	done
}

build() {
	local root=$dir/root source unit
	! is_running || fail "the guest is running"
	source=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
	[ -n "$source" ] || fail "apt has no Debian source; run apt-get update"

	rm -rf --one-file-system "$root" "$dir/disk"
	# The private mount namespace keeps an interrupted build from leaving mounts behind.
	unshare --mount mmdebstrap --variant=apt --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' \
		--include="linux-image-amd64 tiny-initramfs systemd-sysv udev dbus kmod procps iproute2 curl jq python3" \
		--include="ca-certificates docker.io docker-cli docker-buildx docker-compose busybox-static" \
		--customize-hook='chroot "$1" sh -c "mktirfs -o /boot/initrd -m no -M no --include-modules=virtio_pci,virtio_blk,crc32c_generic,ext4,9pnet_virtio,9p \$(ls /lib/modules)"' \
		trixie "$root" "deb $source trixie main"

	echo guest >"$root/etc/hostname"
	echo '127.0.0.1 localhost guest' >"$root/etc/hosts"
	echo 'nameserver 127.0.0.1' >"$root/etc/resolv.conf"
	: >"$root/etc/apt/sources.list"
	echo 'share /share 9p trans=virtio,msize=512000 0 0' >"$root/etc/fstab"
	# Without this, containers would be given public name servers.
	echo '{"dns": ["172.17.0.1"]}' | install -D -m 644 /dev/stdin "$root/etc/docker/daemon.json"
	printf '%s\n' DefaultTimeoutStartSec=600 DefaultDeviceTimeoutSec=600 >>"$root/etc/systemd/system.conf"

	# The host writes the name of each job to the second serial port.
	install /dev/stdin "$root/usr/local/sbin/jobs" <<-'END'
		#!/bin/bash
		exec </dev/ttyS1
		stty -echo
		echo ready >/share/.jobs/ready
		while read -r job; do
			(cd /share && bash ".jobs/$job/script" &>".jobs/$job/output"; echo $? >".jobs/$job/status") </dev/null &
		done
	END
	cat >"$root/etc/systemd/system/jobs.service" <<-'END'
		[Unit]
		RequiresMountsFor=/share
		[Service]
		ExecStart=/usr/local/sbin/jobs
		Environment=HOME=/root
		OOMPolicy=continue
	END
	ln -s ../jobs.service "$root/etc/systemd/system/multi-user.target.wants/"
	# Docker starts on first use, through its socket.
	rm -f "$root"/etc/systemd/system/{multi-user.target.wants/{docker,containerd}.service,timers.target.wants/*}
	for unit in getty.target ldconfig.service systemd-modules-load.service; do ln -s /dev/null "$root/etc/systemd/system/$unit"; done

	cp "$root"/boot/vmlinuz-* "$dir/kernel"
	cp "$root/boot/initrd" "$dir/initrd"
	mke2fs -q -t ext4 -d "$root" "$dir/disk" 12G
	rm -rf --one-file-system "$root"
}

up() {
	if is_running; then
		echo cont >"$dir/monitor.in"
		await "$dir/share/.jobs/ready"
		return
	fi

	[ -f "$dir/disk" ] || fail "no disk; run: guest.sh build $dir"
	rm -rf "$dir/share/.jobs" "$dir"/{jobs,monitor}.{in,out}
	mkdir -p "$dir/share/.jobs"
	mkfifo "$dir"/{jobs,monitor}.{in,out}

	# The guest's clock advances by 4 ns per instruction. In real time, emulated task switches are so slow that five
	# idle nodes would saturate the guest, and results would depend on the load of the host.
	TMPDIR=$dir qemu-system-x86_64 -accel tcg -icount shift=2 -cpu Nehalem -smp 1 -m 3G -nodefaults -nic none -display none \
		-kernel "$dir/kernel" -initrd "$dir/initrd" \
		-append 'root=/dev/vda rw console=ttyS0 quiet systemd.show_status=error mitigations=off no_timer_check cryptomgr.notests' \
		-drive "file=$dir/disk,format=raw,if=virtio,snapshot=on" -device virtio-rng-pci \
		-virtfs "local,path=$dir/share,mount_tag=share,security_model=none" \
		-serial "file:$dir/console.log" -serial "pipe:$dir/jobs" -monitor "pipe:$dir/monitor" -pidfile "$dir/pid" -daemonize
	await "$dir/share/.jobs/ready"
}

run() {
	local job status
	is_running || fail "the guest is not running; run: guest.sh up $dir"
	job=$(mktemp -d "$dir/share/.jobs/XXXXXX")
	if [ $# = 0 ]; then cat; else echo "$*"; fi >"$job/script"
	basename "$job" >"$dir/jobs.in"

	await "$job/status"
	cat "$job/output"
	status=$(<"$job/status")
	rm -r "$job"
	return "$status"
}

pause() {
	! is_running || echo stop >"$dir/monitor.in"
}

down() {
	! is_running || kill "$(<"$dir/pid")"
	while is_running 2>/dev/null; do sleep 0.3; done
}

[ $# -ge 2 ] || usage
case $1 in
build) mkdir -p "$2/share" ;;
up | run | pause | down) ;;
*) usage ;;
esac
dir=$(realpath "$2")
"$1" "${@:3}"
