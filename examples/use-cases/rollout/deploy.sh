#!/bin/sh
# Restarts this host's web server with the release that standard input names: APP/releases/NAME.conf.
set -eu
APP=${APP:-/srv/app}

[ -n "${SERF_ROLLOUT:-}" ] || { echo "deploy with serf rollout, not with serf event"; exit 1; }
read -r release
case $release in
'' | *[!a-zA-Z0-9._-]*) echo "invalid release"; exit 1 ;;
esac
nginx -t -q -e stderr -p "$APP" -c "releases/$release.conf"

if [ -s "$APP/nginx.pid" ]; then
    kill -QUIT "$(cat "$APP/nginx.pid")"
    while [ -s "$APP/nginx.pid" ]; do sleep 0.1; done
fi
nginx -e "$APP/error.log" -p "$APP" -c "releases/$release.conf" </dev/null >/dev/null 2>&1 &
echo "$release" >>"$APP/history"
echo "started $release"
