#!/bin/sh
# Stands in for `systemctl restart web` in ./run, whose hosts have no systemd.
set -eu
if [ -s "$APP/nginx.pid" ]; then
    kill -QUIT "$(cat "$APP/nginx.pid")"
    while [ -s "$APP/nginx.pid" ]; do sleep 0.1; done
fi
nginx -e "$APP/error.log" -p "$APP" -c "$CURRENT" </dev/null >/dev/null 2>&1 &
basename "$(readlink "$CURRENT")" .conf >>"$APP/history"
