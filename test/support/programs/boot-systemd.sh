#!/bin/sh
# Boots systemd on a copy-on-write view of this machine's root file system, which is discarded on
# exit. Run it as PID 1 of new PID, mount, UTS, IPC, cgroup and network namespaces.
# Usage: boot-systemd.sh EMPTY_DIRECTORY HOSTNAME [INSTALLED_UNIT...]
set -eu
[ $$ = 1 ] || { echo "boot-systemd.sh must be PID 1: run it with unshare" >&2; exit 2; }
layers=$1
name=$2
shift 2

mount -t tmpfs layers "$layers"
cd "$layers"
mkdir upper work root
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work root root
cd root

# Kernel settings are read-only, and there are no real devices, so that the machine is not affected.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
for directory in dev run tmp root etc/systemd/system; do mount -t tmpfs -o mode=755 tmpfs $directory; done
chmod 1777 tmp
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /dev/fd /dev/std* dev/
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx

# systemd finds only these units, so it starts none of this machine's services.
mkdir run/units
for unit in systemd-journald.service systemd-journald.socket "$@"; do
  cp "/lib/systemd/system/$unit" run/units/
done
printf '[Unit]\nDefaultDependencies=no\nWants=systemd-journald.service\n' > run/units/sysinit.target
printf '[Unit]\nWants=sysinit.target\nAfter=systemd-journald.service\n' > run/units/multi-user.target

mkdir run/old-root
pivot_root . run/old-root
umount --lazy /run/old-root
echo "$name" > /etc/hostname
echo "127.0.0.1 localhost $name" > /etc/hosts
exec env -i container=test SYSTEMD_UNIT_PATH=/etc/systemd/system:/run/systemd/transient:/run/units \
  SYSTEMD_GENERATOR_PATH=/nonexistent \
  /usr/bin/setpriv --bounding-set -sys_time,-sys_module,-sys_boot,-syslog \
  /lib/systemd/systemd --unit=multi-user.target
