# What the commands of a page run in. Any that fails ends it, also within a pipe.
set -euo pipefail
trap 'jobs=$(jobs -p); [ -z "$jobs" ] || kill $jobs || true; wait' EXIT

# Programs of the pages, as the tests have them.

curl() { command curl --fail-with-body --no-progress-meter "$@"; }
grpcurl() { "$TOOLS/python/bin/grpcurl" "$@"; }
python() { "$PAGE_PYTHON" "$@"; }
otelcol() {
	echo 'service: { telemetry: { metrics: { level: none } } }' >.no-metrics.yaml
	exec "$TOOLS/collector/collector" --config .no-metrics.yaml "$@"
}

# Nothing is built, and what a reader leaves running in another terminal goes to the background.
make() {
	case $1 in
	scale) until_up deploy/scale/run "$PAGE_TAKT" "$TOOLS/bin/versitygw" ;;
	roles) until_up deploy/roles/run "$PAGE_TAKT" "$TOOLS/kafka" ;;
	*) command make --silent --old-file=quick CONSOLE= QUICK=takt "$@" ;;
	esac
}

until_up() {
	"$@" >.up.log 2>&1 &
	until grep -qs ' are up' .up.log; do
		kill -0 $! || { cat .up.log; return 1; }
		sleep 0.2
	done
}

# For the comments `setup:`.

# serve YAML: a server with that configuration.
serve() {
	echo "$1" >.setup.yaml
	takt serve --config .setup.yaml
}

# Ctrl-C for the server.
interrupt() {
	kill "$(cat .server.pid)"
	while grep -qs '^State:.[^Z]' "/proc/$(cat .server.pid)/status"; do sleep 0.1; done
}

# mount_tmpfs SIZE DIRECTORY: a small disk. A page that calls this has its own mount namespace, so the mount ends with it.
mount_tmpfs() {
	mkdir -p "$2"
	mount -t tmpfs -o "size=$1" tmpfs "$2"
}

# await REGEX COMMAND…: asks again until the answer matches, be it an error.
await() {
	local answer deadline=$((SECONDS + 120))
	until answer=$("${@:2}" 2>&1 || true) && [[ $answer =~ $1 ]]; do
		((SECONDS < deadline)) || { echo "no \`$1\` in: $answer"; return 1; }
		sleep 0.2
	done
}
