# Deletes configuration, keys, data and files of streams. Other file systems below these directories stay. So does the user, because
# other files may belong to it. All backups stay, and so do their keys.
for directory in /etc/muster /var/lib/muster /var/log/muster; do
    [ ! -d "$directory" ] || find "$directory" -xdev -mindepth 1 ! -path '/etc/muster/backup*.key' ! -path /var/lib/muster/backup.key \
        ! -path /var/lib/muster/backups ! -path '/var/lib/muster/backups/*' -delete || true
done
rmdir /var/lib/muster/backups /var/lib/muster-backups /etc/muster /var/lib/muster /var/log/muster 2>/dev/null || true
