#!/bin/sh
# Starts a development node. Arguments are options of `levada serve`. Testcontainers runs this script by its path.
export LEVADA_AUTH="${LEVADA_AUTH:-open}"
export LEVADA_HTTP_LISTEN="${LEVADA_HTTP_LISTEN:-0.0.0.0:4566}"
if [ -d /etc/localstack/init/ready.d ]; then
  export LEVADA_DEV_INIT_DIR="${LEVADA_DEV_INIT_DIR:-/etc/localstack/init/ready.d}"
fi
for directory in /etc/localstack/init/boot.d /etc/localstack/init/start.d /etc/localstack/init/shutdown.d /docker-entrypoint-initaws.d; do
  [ ! -d "$directory" ] || echo "levada: ignoring $directory; only the scripts in /etc/localstack/init/ready.d run" >&2
done
case ${PERSISTENCE:-} in
  1 | [Tt]rue | TRUE)
    echo "levada: PERSISTENCE is set, but this image deletes its data at every start; use the minimal image to retain data" >&2
    exit 1
    ;;
esac
exec tini -s -- levada serve --dev "$@"
