# shellcheck shell=bash
# Reads the Compose project in the current directory, for install.sh. Compose itself reads .env and merges the files, because
# its versions differ in both. A "view" is a merged configuration: $work/VIEW.yaml, and $work/VIEW in the form of settings.awk.
: "${here:?}" "${work:?}"

if [ -n "${COMPOSE:-}" ]; then
    read -ra compose <<<"$COMPOSE"
elif command -v docker-compose >/dev/null; then
    compose=(docker-compose)
else
    compose=(docker compose)
fi

merge() { # view, options of Compose
    "${compose[@]}" "${@:2}" config 2>"$work/error" | awk -f "$here/aliases.awk" >"$work/$1.yaml" &&
        awk -f "$here/settings.awk" "$work/$1.yaml" >"$work/$1"
}

# Prints why the last `merge` failed.
compose_error() { echo "\`${compose[*]} config\` says: $(cat "$work/error")"; }

values() { # view, service, key
    awk -v start="$2 $3 " 'index($0, start) == 1 { print substr($0, length(start) + 1) }' "$work/$1"
}

has() { [ -n "$(values "$@")" ]; }

# Makes Compose expand variables, for `variable`.
read_variables() { # names
    local name
    {
        echo 'services: { variables: { image: none, environment: {'
        for name in "$@"; do echo "  $name: \"<\${$name:-}>\","; done
        echo '  } } }'
    } | merge variables --project-directory . --file -
}

variable() { values variables variables environment | sed -n "s/^$1: [\"']*<\(.*\)>[\"']*\$/\1/p"; }

# Compose 1 does not list the default network.
networks() { # view, service
    values "$1" "$2" networks | sed "s/:.*//; s/[\"']//g" | grep . || echo default
}

# Prints the address on which the master's API is published, or nothing. The operator may have moved the port to nginx.
api_address() { # view
    local address
    address=$({ values "$1" wazuh.master ports; values "$1" nginx ports; } | awk '$1 == "55000/tcp" && !seen++ { print $3 }')
    if [ "$address" = - ]; then
        address=$(sed -n "s/^ *com.docker.network.bridge.host_binding_ipv4: [\"']*\([0-9a-f.:]*\).*/\1/p" "$work/$1.yaml" | head -n 1)
        address=${address:-0.0.0.0}
    fi
    echo "$address"
}

# Prints the file that the image copies to ossec.conf, if there is one.
ossec_conf() { # view, service
    values "$1" "$2" volumes | sed -n 's|^/wazuh-config-mount/etc/ossec.conf r. ||p
        s|^/wazuh-config-mount/etc/* r. \(.*\)|\1/ossec.conf|p
        s|^/wazuh-config-mount/* r. \(.*\)|\1/etc/ossec.conf|p' | tail -n 1
}

# Keys that only one container can have.
unique_keys='container_name|mac_address|ports|networks'

# Prints the keys of the worker that the third manager must not inherit.
unique_settings() { # view
    awk -v unique="^($unique_keys)\$" '$1 == "wazuh.worker" && $2 ~ unique && $4 != "null" && $4 != "{}" { print $2 }' "$work/$1" |
        sed 's/^networks$/the options of networks/' | sort -u
}

# Prints a Compose file with the worker's other settings. Compose 1 cannot extend a service that refers to other services.
copy_worker() { # view
    echo "# Written by install.sh: the settings that wazuh.third takes from wazuh.worker."
    echo "services:"
    awk -v dropped="^    ($unique_keys|depends_on|links|volumes_from):" '
        /^[^ ]/ { in_services = $0 == "services:" }
        /^ ? ?[^ ]/ { in_worker = in_services && $0 == "  wazuh.worker:" }
        /^    [^ -]/ { is_dropped = $0 ~ dropped }
        in_worker && (!is_dropped || /^  [^ ]/)' "$work/$1.yaml"
}

# Prints the names of the settings in which the third manager differs from the worker, except for those that are its own.
differences() { # view
    awk -v own="^($unique_keys|hostname|depends_on|links)\$" '
        NR == FNR { if ($1 == "wazuh.third" && $2 == "volumes" && $5 ~ /^(third|muster-node)-/) is_own[$3]; next }
        $1 !~ /^wazuh\.(worker|third)$/ || $2 ~ own || ($2 == "volumes" && ($3 in is_own || $3 == "/etc/muster-source")) { next }
        { sides[substr($0, length($1) + 2)] += $1 == "wazuh.third" ? 1 : -1 }
        END {
            for (setting in sides) if (sides[setting]) {
                split(setting, words, /:? /)
                print words[1] (words[1] ~ /^(environment|volumes)$/ ? " " words[2] : "")
            }
        }' "$work/$1" "$work/$1" | sort -u
}
