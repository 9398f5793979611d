#!/bin/sh
# Restarts this host's web server with the release that standard input names: APP/releases/NAME.conf.
set -eu
APP=${APP:-/srv/app}
CURRENT=${CURRENT:-/var/lib/serf/web.conf}

[ -n "${SERF_ROLLOUT:-}" ] || { echo "deploy with serf rollout, not with serf event"; exit 1; }
read -r release
case $release in
'' | *[!a-zA-Z0-9._-]*) echo "invalid release"; exit 1 ;;
esac
[ -f "$APP/releases/$release.conf" ] || { echo "there is no release $release"; exit 1; }

ln -sf "$APP/releases/$release.conf" "$CURRENT"
# A server that this script started itself would be a part of the agent's unit, and end with the agent.
systemctl restart web
echo "started $release"
