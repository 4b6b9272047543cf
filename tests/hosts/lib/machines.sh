# shellcheck shell=bash
# Containers with their own systemd, for tests/hosts/packages and tests/hosts/manager-hosts. The caller sets `work` to a temporary
# directory, and starts the machines in its own namespaces for network, mounts and processes.
# shellcheck disable=SC2154

fail() { echo "$*" >&2; exit 1; }
expect() { # what, expected, actual
    [ "$2" = "$3" ] || fail "$1: expected '$2', found '$3'"
}
until_true() { # what, command
    local deadline=$((SECONDS + ${wait_seconds:-60}))
    until "${@:2}" >"$work/log" 2>&1; do
        [ $SECONDS -lt $deadline ] || fail "$1: not within ${wait_seconds:-60} s"
        sleep "${poll_seconds:-0.2}"
    done
}

# Prints the directory of a minimal Debian. The first call installs it into the cache.
base_system() { # release, further packages
    local packages=ca-certificates,dbus,logrotate,procps,systemd-sysv${2:+,$2} base
    base=${XDG_CACHE_HOME:-$HOME/.cache}/muster/debian-$1-$(cksum <<<"$packages" | cut -d' ' -f1)
    if [ ! -d "$base" ]; then
        echo "installing Debian $1 once into the cache" >&2
        mkdir -p "${base%/*}"
        rm -rf "$base.new"
        debootstrap --variant=minbase --include="$packages" "$1" "$base.new" >&2 || return
        mv "$base.new" "$base" # renamed last, so an interrupted run leaves no system
    fi
    echo "$base"
}

start_machine() { # number, base system, options of systemd-nspawn
    local place=$work/machine-$1
    umask 022 # the caller may have changed it
    mkdir -p "$place"/{changes,work,root}
    mount -t overlay -o "lowerdir=$2,upperdir=$place/changes,workdir=$place/work" overlay "$place/root"
    echo "node-$1" >"$place/root/etc/hostname" # debootstrap has copied that of this machine
    boot_machine "$1" "${@:3}"
}
boot_machine() { # number, options of systemd-nspawn
    local place=$work/machine-$1 cgroup
    mount -t tmpfs -o mode=755 tmpfs "$place/root/run" # otherwise only the container sees it, and rpm needs it from outside
    # In a shared control group, each systemd would count the processes of the other machines as those of its own services.
    cgroup=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)
    cgroup+=/muster-${work##*/}-$1
    mkdir "$cgroup"
    (
        echo 0 >"$cgroup/cgroup.procs"
        UNIFIED_CGROUP_HIERARCHY=1 exec systemd-nspawn --quiet --register=no --keep-unit --link-journal=no --machine="node-$1" \
            --directory="$place/root" --boot "${@:2}"
    ) </dev/null >"$place/console" 2>&1 &
    echo $! >"$place/pid"
    until on "$1" systemctl is-system-running --wait >"$place/state" 2>/dev/null || grep -q degraded "$place/state"; do
        ! has_ended "$1" || fail "machine $1 does not start: $(cat "$place/console")"
        sleep 0.2
    done
}
reboot_machine() { # number, options of systemd-nspawn
    on "$1" systemctl reboot || true # the shutdown may end this command
    boot_again "$@"
}
boot_again() { # number, options of systemd-nspawn
    until_true "shutdown of machine $1" has_ended "$1"
    umount --recursive "$work/machine-$1/root/run"
    remove_cgroups "$1"
    boot_machine "$@"
}
stop_machine() { # number; its disk is lost
    kill -KILL "$(systemd_of "$1")" 2>/dev/null || true
    until has_ended "$1"; do sleep 0.1; done
    umount --recursive "$work/machine-$1/root"
    rm -rf "$work/machine-$1"
    remove_cgroups "$1"
}
stop_machines() {
    local place
    for place in "$work"/machine-*; do stop_machine "${place##*-}"; done
}
remove_cgroups() { # number; default: all machines
    find /sys/fs/cgroup -depth -type d -regex ".*/muster-${work##*/}-${1:-[0-9]}\(/.*\)?" -delete 2>/dev/null || true
}
has_ended() { ! kill -0 "$(cat "$work/machine-$1/pid")" 2>/dev/null; }
systemd_of() { pgrep --parent "$(cat "$work/machine-$1/pid")"; }

on() { # number, command
    local init
    init=$(systemd_of "$1") || return
    nsenter --target "$init" --mount --uts --ipc --net --pid --cgroup --root --wd \
        env --ignore-environment HOME=/root PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive "${@:2}"
}
property() { # number, name, service (default: muster)
    on "$1" systemctl show "${3:-muster}" --value --property "$2"
}
installed_version() { # number, package
    on "$1" dpkg-query --show "$2" | cut -f2
}
explain() { # prints the output of the failed step, and the logs of the nodes
    local place
    cat "$work/log"
    for place in "$work"/machine-*; do
        on "${place##*-}" journalctl --quiet --unit muster --lines 30 || true
    done
}
