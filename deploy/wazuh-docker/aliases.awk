# Replaces the YAML aliases in the output of `docker-compose config` by their values. Compose 1 prints them after an `extends`.

function emit(line) { lines[++count] = line; print line }
function depth(line) { match(line, /^ */); return RLENGTH }

# Returns the column of the key that starts a value, or else of its dash.
function column(head) { return depth(head) + (head ~ /^ *- [^ ]/ ? 2 : 0) }

# Returns whether a line belongs to this value. A list starts in the column of its key.
function is_inside(line, head) {
    return line == "" || depth(line) > column(head) || (depth(line) == column(head) && line ~ /^ *- / && head ~ /: $/)
}

!/^ *(- |(- )?[^ ]+: )[&*]id[0-9]+( \[\]| \{\})?$/ { emit($0); next }
{
    match($0, /[&*]id[0-9]+/)
    head = substr($0, 1, RSTART - 1)
    id = substr($0, RSTART + 1, RLENGTH - 1)
    if (!(id in heads)) {
        heads[id] = head
        empty[id] = substr($0, RSTART + RLENGTH + 1)
        emit(head empty[id])
        start[id] = count + 1
        next
    }
    last = count
    emit(head empty[id])
    for (i = start[id]; i <= last && is_inside(lines[i], heads[id]); i++)
        emit(sprintf("%" column(head) "s", "") substr(lines[i], column(heads[id]) + 1))
}
