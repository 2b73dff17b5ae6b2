#!/bin/bash
# Runs a controller. The arguments are passed to muster up.
set -euo pipefail
dir=/var/lib/muster/controller

if [ ! -e /etc/muster-created/notice ]; then
	set -- "$@" --create --conf /etc/muster-chart/cluster.toml
elif [ ! -e $dir/certs ]; then
	cat /etc/muster-created/notice
fi
exec muster up --role controller --dir $dir --secrets /etc/muster-secrets --foreground "$@"
