#!/usr/bin/env bash
# A throw-away machine for steps.sh: an overlay of BASE or of this one's files, with processes, network, devices and
# systemd of its own. FOLDER is its /trial. As root.
#   machine.sh FOLDER [BASE]
set -euo pipefail
[ "$1" = --unshared ] || exec unshare --mount --propagation private "$0" --unshared "$@"

scratch=$2.machine
root=$scratch/root
group=
mkdir "$scratch"
mount -t tmpfs none "$scratch"
mkdir "$scratch"/{changes,work,root}
mount -t overlay overlay -o "lowerdir=${3:-/},upperdir=$scratch/changes,workdir=$scratch/work" "$root"
cp -r "$2" "$root/trial"

# None of this machine's services start there.
chroot "$root" bash -c 'rm -rf /etc/systemd/system/* /lib/systemd/{system/*.wants,system-generators}'

# Becomes that machine's process 1.
enter() {
  cd "$root"
  mount -t proc proc proc
  mount --bind -o ro proc/sys proc/sys
  mount -t sysfs -o ro sysfs sys
  [ -z "$group" ] || mount -t cgroup2 none sys/fs/cgroup
  for name in dev run; do mount -t tmpfs -o mode=755 none $name; done
  mount -t tmpfs none tmp
  cp -a /dev/{null,zero,full,random,urandom,tty,fd} dev
  mkdir dev/{pts,shm}
  mount -t devpts -o newinstance devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  pivot_root . mnt
  umount --lazy /mnt
  exec env -i container=waybill-test PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    setpriv --bounding-set=-sys_boot,-sys_time,-sys_module,-sys_rawio,-syslog,-audit_control,-audit_read "$@"
}
export -f enter
export root group

run() (
  [ -z "$group" ] || echo "$BASHPID" >"$group/cgroup.procs"
  exec timeout --signal=KILL 900 unshare --mount --pid --net --uts --ipc --cgroup --kill-child \
    bash -euc 'enter "$@"' enter "$@"
)

# Runs a step under systemd, and then kills all at once: a power cut.
boot() {
  cat >"$root/etc/systemd/system/trial.service" <<UNIT
[Unit]
Wants=multi-user.target systemd-journald.service
After=multi-user.target
[Service]
ExecStart=bash -c 'bash /trial/steps.sh $1 && touch /trial/$1.passed; touch /trial/$1.ended'
StandardOutput=truncate:/trial/log
UNIT
  group=$(mktemp -d "$groups/waybill-test.XXXXXX")
  run /lib/systemd/systemd --unit=trial.service &
  while [ ! -e "$root/trial/$1.ended" ] && [ -n "$(jobs -r)" ]; do sleep 0.2; done
  echo 1 >"$group/cgroup.kill"
  wait
  while grep -q 'populated 1' "$group/cgroup.events"; do sleep 0.1; done
  find "$group" -depth -type d -delete
  group=
  cat "$root/trial/log"
  [ -e "$root/trial/$1.passed" ]
}

run bash /trial/steps.sh before_boot
groups=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET || echo /none)
groups+=$(sed -n 's/^0:://p' /proc/self/cgroup)
if [ -w "$groups" ]; then
  boot set_up
  boot after_power_cut
else
  run bash /trial/steps.sh remove
  echo "TEST SKIPPED: systemd needs a control group, and $groups can't be written"
fi
