# Reads the output of `docker-compose config`, and prints one line for each setting of a service, or for each item of a list or map:
#
#   SERVICE KEY VALUE
#   SERVICE ports TARGET/PROTOCOL PUBLISHED ADDRESS     a missing part is "-"
#   SERVICE volumes TARGET rw|ro SOURCE
#
# Compose prints YAML in one fixed layout. Version 1 does not indent lists, and has a short form for ports and volumes.

function field(name, otherwise) { return name in fields ? fields[name] : otherwise }
function unquote(text) { gsub(/^["']|["']$/, "", text); return text }

function port(    parts, n, address) {
    if ("target" in fields)
        return fields["target"] "/" field("protocol", "tcp") " " field("published", "-") " " field("host_ip", "-")
    address = unquote(item)
    n = split(address, parts, ":")
    if (!sub(/:[^:]*:[^:]*$/, "", address)) address = "-"
    return parts[n] (parts[n] ~ /\// ? "" : "/tcp") " " (parts[n - 1] == "" ? "-" : parts[n - 1]) " " address
}

function volume(    parts) {
    if ("target" in fields)
        return fields["target"] " " (field("read_only") == "true" ? "ro" : "rw") " " field("source", "-")
    if (split(unquote(item), parts, ":") == 1) return parts[1] " rw -"
    return parts[2] " " (parts[3] ~ /(^|,)ro(,|$)/ ? "ro" : "rw") " " parts[1]
}

function flush() {
    if (item != "") print service, key, (key == "ports" ? port() : key == "volumes" ? volume() : item)
    item = ""
    split("", fields)
}

/^[^ ]/ { flush(); in_services = $0 == "services:"; next }
!in_services || /^ *$/ { next }
/^  [^ ]/ { flush(); service = unquote(substr($1, 1, length($1) - 1)); next }
/^    [^ -]/ { flush(); key = substr($1, 1, length($1) - 1); item = substr($0, length($1) + 6); is_flat = item != ""; next }
/^    - / { flush(); is_flat = 1 }
/^      [^ ]/ && !is_flat { flush() }
{
    sub(/^ *(- )?/, "")
    sub(/ +$/, "")
    item = item (item == "" ? "" : " ") $0
    if (match($0, /^[a-z_]+: /)) fields[substr($0, 1, RLENGTH - 2)] = unquote(substr($0, RLENGTH + 1))
}
END { flush() }
