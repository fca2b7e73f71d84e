# The accidents of accidents.md. Each function causes one accident, or waits for the result of its runbook.

# configure STORE [STORAGE_FIELDS] [SECTIONS]: writes takt.yaml, with short intervals.
configure() {
	local host=${PAGE_HOST:-$NET.1}
	cat >takt.yaml <<-YAML
		storage: { blocklist_poll: 1s, local: { path: $1 }${2:+, $2} }
		server: { http_listen_address: "$host:3200", grpc_listen_address: "$host:9095" }
		receivers: { otlp: { grpc: { endpoint: "$host:4317" }, http: { endpoint: "$host:4318" } } }
		ingest: { max_block_age: 500ms, trace_idle: 100ms }
		compaction: { cycle: 1s }
		ruler: { enabled: true }
		${3:-}
	YAML
}

start() { takt serve --config takt.yaml; }

# Also saves the 10 seconds until a running server checks its store again.
restart() { interrupt && start; }

# end SIGNAL PID_FILE
end() {
	kill "-$1" "$(cat "$2")"
	while grep -qs '^State:.[^Z]' "/proc/$(cat "$2")/status"; do sleep 0.1; done
}

# send_trace NAME [HOST]: sends a trace with one span.
send_trace() {
	local id now=${EPOCHSECONDS}000000000
	id=$(md5sum <<<"$1" | cut -c -32)
	curl --json "{\"resourceSpans\": [{\"scopeSpans\": [{\"spans\": [{\"traceId\": \"$id\", \"spanId\": \"${id:16}\",
		\"name\": \"$1\", \"startTimeUnixNano\": \"$now\", \"endTimeUnixNano\": \"$now\"}]}]}]}" "http://${2:-$NET.1}:4318/v1/traces"
}

search() { curl --include "$TAKT_ENDPOINT/api/search?q=%7B%7D"; }
finds() { await "$1" search; }
has_problem() { await "takt_problems.kind=\"$1\". 1" curl "$TAKT_ENDPOINT/metrics"; }
owns_store() { await 'takt_problems.kind="store_ownership". 0' curl "$TAKT_ENDPOINT/metrics"; }
set_retention() { takt ctl overrides change --tenant single-tenant --set "compaction.block_retention=$1"; }

is_complete() {
	if grep -i '^x-takt-partial' <<<"$(search)"; then return 1; fi
}

# Waits until the backup in the store contains the change whose YAML response is on standard input.
backed_up() {
	local revision
	revision=$(sed -n 's/^  revision: //p' | tail -n 1)
	# shellcheck disable=SC2317 # `await` calls it.
	has_revision() { (($(takt store status --config takt.yaml | sed -n 's/.*includes revision //p') >= revision)) && echo yes; }
	await yes has_revision
}

# A server with one trace in a block, and a token.
set_up() {
	STORE=$PWD/store
	configure "$STORE"
	start
	takt ctl tenant create single-tenant
	takt ctl access-policy create read --scopes traces:read --realms '{tenant: single-tenant}'
	takt ctl token create leaked --policy read
	send_trace checkout
	await single-tenant takt block list --config takt.yaml
}

mistake_retention() {
	set_retention 1s
	await 'would restore' takt block restore --config takt.yaml --dry-run
}

# After a crash instead of a clean stop, the restore would wait for 25 seconds.
lose_disk() {
	set_retention 365d
	interrupt
	rm -r takt-data
}

# start_on_old_disk COMMAND…: the disk lacks the change that COMMAND makes.
start_on_old_disk() {
	interrupt
	cp -a takt-data old-disk
	start
	"$@"
	interrupt
	rm -r takt-data
	mv old-disk takt-data
	start
	has_problem store_ownership
}

mistype_prefix() {
	cat >rules.yaml <<-'YAML'
		groups: [{ name: shop, interval: 1s, query_window: 5m, rules: [{ alert: Spans, expr: '{ } | rate() > 0' }] }]
	YAML
	takt ctl rules set single-tenant --file rules.yaml
	await '"firing"' curl "$TAKT_ENDPOINT/prometheus/api/v1/alerts"
	interrupt
	configure "$STORE-typo"
	start
	has_problem store_ownership
	send_trace refund
}

start_on_old_store() {
	interrupt
	cp -a "$STORE" old-store
	start
	owns_store
	interrupt
	rm -r "$STORE"
	mv old-store "$STORE"
	start
	has_problem store_ownership
}

# use DIRECTORY N: later commands run in DIRECTORY, against a process at the address that ends in N.
use() {
	mkdir -p "$HOME/$1"
	cd "$HOME/$1" || exit
	export PAGE_HOST=$NET.$2 TAKT_ENDPOINT=http://$NET.$2:3200
}

start_foreign_process() {
	use foreign 2
	configure "$STORE"
	start
	has_problem store_ownership
}

fill_live_store() {
	interrupt
	use full 1
	serve 'ingest: { max_block_age: 1h, trace_idle: 100ms, max_live_bytes: 2MiB, max_block_bytes: 2MiB }'
	takt ctl tenant create single-tenant
	takt send ../tests/golden/shop-3k/shop-3k.otlp.zst --now --rate 5000 &
	await 'crossed its limit' cat .server.log
	kill $!
}

damage_old_journal() {
	interrupt
	use old-release 1
	tar -xf ../tests/compat/releases/309f80b/single.tar.xz data
	mv data takt-data
	echo damaged >takt-data/journal/commits
	echo 'multitenancy: { enabled: true }' >takt.yaml
	await 'commits. is damaged' start
}

# configure_node BLOCKS [CLUSTER_FIELDS] [CONTROL_FIELDS]: a process of a cluster whose bucket is a directory.
configure_node() {
	configure "$HOME/bucket/$1" '' "cluster: { enabled: true, bucket: $HOME/bucket, restore_after: 20s${2:+, $2} }
control: { node: ${PWD##*/}, listen_address: '$PAGE_HOST:9096'${3:+, $3} }"
}

lose_disks_of_cluster() {
	interrupt
	use prod 1
	configure_node prod
	start
	takt ctl tenant create shop -o yaml | backed_up
	send_trace checkout
	end KILL .server.pid
	rm -r takt-data
}

start_second_cluster() {
	use staging 2
	configure_node staging
	await 'its own .cluster.prefix' start
}

# The process advertises a port on which nothing listens. It never becomes ready, so it starts in the background.
start_unreachable_node() {
	interrupt
	use takt-2 2
	configure_node prod '' "advertise_address: '$PAGE_HOST:9097'"
	ADDRESS=$PAGE_HOST takt serve --config takt.yaml >.server.log 2>&1 &
	echo $! >.server.pid
	has_problem no_view
}

# The broker loses its disk, so Takt creates its topics again.
recreate_topic() {
	interrupt
	use prod 1
	interrupt
	use . 12
	make roles
	send_trace checkout "$NET.11"
	finds checkout
	end KILL takt-roles/kafka/pid
	find takt-roles/kafka/data -mindepth 1 ! -name meta.properties -delete
	java -XX:+UseSerialGC -Xmx512m -cp "$TOOLS/kafka/*" kafka.Kafka takt-roles/kafka/server.properties >>takt-roles/kafka/log 2>&1 &
	echo $! >takt-roles/kafka/pid
	await partialSuccess send_trace refund "$NET.11"
	has_problem kafka_lost_records
}
