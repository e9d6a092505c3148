# Starts a Docker Engine with one container that writes a file and then sleeps, then runs $OURS and $THEIRS.
set -eu
# Requires private namespaces, so that the engine's /run, bridge and containers are removed on exit.
[ $$ = 1 ] && mount -t tmpfs none /run || exit 1
# With cgroups v1, new groups are nested in this process's group, whose path differs per controller unless it is the root.
if [ -n "$VERSION_1" ]; then
    hierarchies=$(awk '$3 == "cgroup" { print $2, $4 }' /proc/mounts)
    umount --recursive /sys/fs/cgroup && mount -t tmpfs none /sys/fs/cgroup
    echo "$hierarchies" | while read -r directory options; do mkdir "$directory" && mount -t cgroup -o "$options" none "$directory"; done
fi
export PATH="$DEBIAN/usr/sbin:$DEBIAN/usr/bin:$PATH" DOCKER_CONFIG="$PWD"
echo {} > /run/daemon.json
unshare --net dockerd -H "$DOCKER_HOST" --data-root="$PWD/docker" --config-file=/run/daemon.json --storage-driver=overlay2 \
    --iptables=false --ip6tables=false --ip-forward=false --ip-masq=false --userland-proxy=false \
    --cgroup-parent="$GROUP" --exec-opt=native.cgroupdriver=cgroupfs &
until docker version > /dev/null 2>&1; do kill -0 $! && sleep 0.2 || exit 1; done
head -c 1024 /dev/zero | docker import - empty # an empty tar archive
volumes=$(for directory in /usr /bin /lib /lib64; do [ ! -e $directory ] || echo "--volume=$directory:$directory:ro"; done)
docker run --detach --name=web --label=com.example.tier=front --env=SHOWN_ZONE=north --env=PASSWORD=sesame \
    --memory=64m --memory-reservation=32m --cpus=0.5 --cpu-shares=512 --pids-limit=50 $volumes empty \
    /bin/sh -c 'dd if=/dev/zero of=/file bs=64k count=16 conv=fsync && echo written && sleep 600'
until docker logs web 2>&1 | grep -q written; do sleep 0.1; done
$OURS &
$THEIRS
