#!/bin/sh
# Takes the place of journalctl for a host in the directory $ROOT. It prints what the test has written.
cat "$ROOT/run/journal" 2>/dev/null || true
