#!/bin/bash
# Process 1 of the isolated node, started in new namespaces: boot.sh ROOT_FILE_SYSTEM WORK_FOLDER CHECKOUT CONTROLLER...
set -eu
root=$1 work=$2 checkout=$3
shift 3

mount --bind "$root" "$root"
cd "$root"
# Both have the same paths as outside, so that sockets and compose's bind mounts need no translation.
mkdir -p ".$checkout" ".$work" previous-root
mount --bind --options ro "$checkout" ".$checkout"
mount --bind "$work" ".$work"

mount --types proc proc proc
mount --types sysfs --options ro sysfs sys
for folder in run dev sys/fs/cgroup; do
  mount --types tmpfs --options mode=755 tmpfs $folder
done
for controller; do
  mkdir "sys/fs/cgroup/$controller"
  mount --types cgroup --options "${controller/systemd/none,name=systemd}" cgroup "sys/fs/cgroup/$controller"
done

# These kernel settings belong to no namespace, so the node must not change them. The kubelet refuses to start unless
# it can write three of them: it gets ordinary files in their place.
for folder in kernel vm fs; do
  mount --bind --options ro proc/sys/$folder proc/sys/$folder
done
for setting in vm/overcommit_memory kernel/panic kernel/panic_on_oops; do
  echo 0 >"run/${setting#*/}"
  mount --bind "run/${setting#*/}" proc/sys/$setting
done

cp --archive /dev/{null,zero,full,random,urandom,tty} dev
mkdir dev/pts dev/shm
mount --types devpts --options newinstance,ptmxmode=666 devpts dev/pts
ln --symbolic pts/ptmx dev/ptmx
ln --symbolic /proc/self/fd dev/fd
ln --symbolic null dev/kmsg # the kubelet opens it, but must not read the machine's kernel log

pivot_root . previous-root
hash -r
umount --lazy /previous-root
mount --make-rshared /

# The bridge has no port that leads outside.
hostname node
echo "127.0.0.1 localhost node" >/etc/hosts
echo "nameserver 127.0.0.1" >/etc/resolv.conf
ip link set lo up
ip link add node0 up type bridge
ip address add 10.99.0.1/24 dev node0
sysctl --quiet net.ipv4.ip_forward=1

echo booted
exec tini -- sleep infinity >/dev/null
