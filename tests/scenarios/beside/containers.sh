# Starts a Docker Engine with a container that has worked and sleeps, then $OURS and $THEIRS.
set -eu
# The engine's /run, its bridge and its containers must end with this process.
[ $$ = 1 ] && mount -t tmpfs none /run || exit 1
# Groups of version 1 lie below ours, which has another name for each controller unless it is the root.
if [ -n "$VERSION_1" ]; then
    trees=$(awk '$3 == "cgroup" { print $2, $4 }' /proc/mounts)
    umount --recursive /sys/fs/cgroup && mount -t tmpfs none /sys/fs/cgroup
    echo "$trees" | while read -r folder options; do mkdir "$folder" && mount -t cgroup -o "$options" none "$folder"; done
fi
export PATH="$DEBIAN/usr/sbin:$DEBIAN/usr/bin:$PATH" DOCKER_CONFIG="$PWD"
echo {} > /run/daemon.json
unshare --net dockerd -H "$DOCKER_HOST" --data-root="$PWD/docker" --config-file=/run/daemon.json --storage-driver=overlay2 \
    --iptables=false --ip6tables=false --ip-forward=false --ip-masq=false --userland-proxy=false \
    --cgroup-parent="$GROUP" --exec-opt=native.cgroupdriver=cgroupfs &
until docker version > /dev/null 2>&1; do kill -0 $! && sleep 0.2 || exit 1; done
head -c 1024 /dev/zero | docker import - empty # a tar without files
programs=$(for folder in /usr /bin /lib /lib64; do [ ! -e $folder ] || echo "--volume=$folder:$folder:ro"; done)
docker run --detach --name=web --label=com.example.tier=front --env=SHOWN_ZONE=north --env=PASSWORD=sesame \
    --memory=64m --memory-reservation=32m --cpus=0.5 --cpu-shares=512 --pids-limit=50 $programs empty \
    /bin/sh -c 'dd if=/dev/zero of=/file bs=64k count=16 conv=fsync && echo written && sleep 600'
until docker logs web 2>&1 | grep -q written; do sleep 0.1; done
$OURS &
$THEIRS
