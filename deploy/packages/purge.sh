# Deletes configuration, keys, data and files of streams. Other file systems below these directories stay. So does the user, because
# other files may belong to it.
for directory in /etc/muster /var/lib/muster /var/log/muster; do
    [ ! -d "$directory" ] || find "$directory" -xdev -mindepth 1 ! -path /etc/muster/backup.key -delete || true
    rmdir "$directory" 2>/dev/null || true
done
rmdir /var/lib/muster-backups 2>/dev/null || true # backups stay, and so does their key
