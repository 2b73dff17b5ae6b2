#!/bin/bash
# Validates cluster.toml, and creates the Secret $NAME for the cluster $CLUSTER, unless it exists or $NAME is empty.
# $LABELS holds its labels as JSON.
set -euo pipefail
cd /etc/muster-chart
muster conf check cluster.toml
[ -n "$NAME" ] || exit 0

muster secrets generate --cluster "$CLUSTER" /tmp/secrets >/dev/null
cd /tmp/secrets
ssh-keygen -q -t ed25519 -N '' -C '' -f ssh_host_ed25519_key
data=
for file in *; do
	data+="${data:+,}\"$file\": \"$(base64 -w0 "$file")\""
done

account=/var/run/secrets/kubernetes.io/serviceaccount
host=$KUBERNETES_SERVICE_HOST
[[ $host != *:* ]] || host=[$host]
status=$(curl --silent --show-error --retry 5 --retry-connrefused --cacert $account/ca.crt --output /tmp/response --write-out '%{http_code}' \
	--header @<(echo "Authorization: Bearer $(<$account/token)") --header 'Content-Type: application/json' --data-binary @- \
	"https://$host:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/$(<$account/namespace)/secrets" \
	<<<"{\"metadata\": {\"name\": \"$NAME\", \"labels\": $LABELS}, \"data\": {$data}}")
case $status in
201) echo "Created the Secret $NAME." ;;
409) echo "Keeping the Secret $NAME." ;;
*)
	echo "Could not create the Secret $NAME; create one yourself, and set existingSecret: $(</tmp/response)" >&2
	exit 1
	;;
esac
