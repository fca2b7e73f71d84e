# The accidents of backup.md and compatibility.md. Each function causes one accident, or waits for the result of its runbook.

# configure STORE [STORAGE_FIELDS] [SECTIONS]: writes takt.yaml, with short intervals.
configure() {
	local host=${PAGE_HOST:-$NET.1}
	cat >takt.yaml <<-YAML
		storage: { blocklist_poll: 1s, local: { path: $1 }${2:+, $2} }
		server: { http_listen_address: "$host:3200", grpc_listen_address: "$host:9095" }
		receivers: { otlp: { grpc: { endpoint: "$host:4317" }, http: { endpoint: "$host:4318" } } }
		ingest: { max_block_age: ${BLOCK_AGE:-500ms}, trace_idle: 100ms }
		compaction: { cycle: 1s }
		ruler: { enabled: true }
		${3:-}
	YAML
}

start() { takt serve --config takt.yaml; }

# For a process that does not become ready by itself.
start_in_background() {
	ADDRESS=$PAGE_HOST takt serve --config takt.yaml >.server.log 2>&1 &
	echo $! >.server.pid
}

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
has_no_problem() { await "takt_problems.kind=\"$1\". 0" curl "$TAKT_ENDPOINT/metrics"; }
owns_store() { has_no_problem store_ownership; }
set_retention() { takt ctl overrides change --tenant single-tenant --set "compaction.block_retention=$1" "${@:2}"; }

is_complete() {
	if grep -i '^x-takt-partial' <<<"$(search)"; then return 1; fi
}

# finds_all NAME…: waits for a complete result that has all of these traces.
finds_all() {
	# shellcheck disable=SC2317 # `await` calls it.
	check() {
		local name result
		result=$(search) || return
		echo "$result"
		for name; do [[ $result == *\"$name\"* ]] || return; done
		[[ ${result,,} == *x-takt-partial* ]] || echo 'all found'
	}
	await 'all found' check "$@"
}

# Waits until the backup in the store contains the change whose YAML response is on standard input.
backed_up() {
	local revision
	revision=$(sed -n 's/^  revision: //p' | tail -n 1)
	[[ $revision ]] || return
	# shellcheck disable=SC2317 # `await` calls it.
	has_revision() { (($(takt store status --config takt.yaml | sed -n 's/.*includes revision //p') >= revision)) && echo yes; }
	await yes has_revision
}

# A server with one trace in a block, and a token.
set_up() {
	STORE=$PWD/store
	use . 1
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

# start_on_old_disk COMMAND…: the disk lacks the change that COMMAND makes, and the backup has it.
start_on_old_disk() {
	interrupt
	cp -a takt-data old-disk
	start
	"$@" -o yaml | backed_up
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

# Takt and all other commands see a clock that is a year ahead, until `correct_clock`.
start_with_wrong_clock() {
	local library
	library=$(faketime -m -f +0 printenv LD_PRELOAD) || { echo 'this runbook needs the Debian package faketime'; return 1; }
	interrupt
	export LD_PRELOAD=$library FAKETIME=+365d FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_FORCE_MONOTONIC_FIX=0 NO_FAKE_STAT=1
	start_in_background
	has_problem clock
	await 'Retention is paused' takt ctl attention get
}

correct_clock() { unset LD_PRELOAD "${!FAKETIME@}" NO_FAKE_STAT; }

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
	serve 'ingest: { max_block_age: 1h, trace_idle: 100ms, max_live_bytes: 64KiB }'
	takt ctl tenant create single-tenant
	takt send ../tests/golden/shop-3k/shop-3k.otlp.zst --now --rate 5000 &
	await 'crossed its limit' cat .server.log
	kill $!
}

# The blocks are on the same disk as the journal.
start_on_this_disk() {
	configure takt-data/blocks
	start
	takt ctl tenant create single-tenant
	send_trace checkout
	await single-tenant takt block list --config takt.yaml
}

fill_disk() {
	# The size limit protects the machine's own disk, in case the small one is not mounted.
	await 'No space left' dd if=/dev/zero of=takt-data/other-file bs=1M count=200
	await JOURNAL_FULL send_trace rejected
	has_problem disk_full
	finds checkout
}

accepts_spans() {
	await partialSuccess send_trace "$1"
	finds_all checkout "$1"
}

# The test cannot wait for days, so it shortens the retention further. It then shortens the two waits that the runbook names.
deletes_blocks() {
	mistake_retention
	sed -i 's/cycle: 1s/&, retention_grace: 0s, compacted_block_retention: 2s/' takt.yaml
	restart
	await '^$' find takt-data/blocks -name '*.parquet'
}

damage_old_journal() {
	interrupt
	use old-release 1
	tar --no-same-owner -xf ../tests/compat/releases/309f80b/single.tar.xz data
	mv data takt-data
	echo damaged >takt-data/journal/commits
	echo 'multitenancy: { enabled: true }' >takt.yaml
	await 'commits. is damaged' start
}

# configure_node BLOCKS [CLUSTER_FIELDS] [CONTROL_FIELDS]: a process of a cluster whose bucket is a directory.
# Its spans stay in the journal until it stops.
configure_node() {
	BLOCK_AGE=1h configure "$HOME/bucket/$1" '' "cluster: { enabled: true, bucket: $HOME/bucket, restore_after: 20s${2:+, $2} }
control: { node: ${PWD##*/}, listen_address: '$PAGE_HOST:9096', auth: { admin_token_file: $TAKT_TOKEN_FILE }${3:+, $3} }"
}

# on N [COMMAND…]: runs COMMAND, and all later commands, on the machine of the process takt-N.
on() {
	use "takt-$1" "$1"
	"${@:2}"
}

# has_voters N: waits until the control plane has N members, and all of them are voters that respond.
has_voters() {
	# shellcheck disable=SC2317 # `await` calls it.
	members() { takt ctl cluster get | awk '/:9096 / { print $3, $4 }' | xargs; }
	await "^((leader|voter) true ?){$1}\$" members
}

set_up_cluster() {
	local n
	export TAKT_TOKEN_FILE=$HOME/admin.token
	for n in 1 2 3; do
		on $n configure_node prod
		start
	done
	has_voters 3
}

# lose_disks NAME N…: creates a tenant and sends a trace with that name. Then these processes crash and lose their disks.
lose_disks() {
	local n
	takt ctl tenant create "$1" -o yaml | backed_up
	send_trace "$1"
	for n in "${@:2}"; do on "$n" end KILL .server.pid; done
	for n in "${@:2}"; do on "$n" rm -r takt-data; done
}

# The cluster shrinks to takt-1, which is killed. It then accepts a span as a single process.
start_killed_cluster_alone() {
	local id
	on 3 interrupt
	on 2 interrupt
	on 1 has_voters 1
	id=$(takt ctl cluster get | sed -n 's/^NODE  *//p')
	send_trace in-cluster
	end KILL .server.pid
	mv takt.yaml cluster.yaml
	configure "$HOME/bucket/prod"
	await "belongs to node .$id" start
	configure "$HOME/bucket/prod" '' "control: { node_id: $id, auth: { admin_token_file: $TAKT_TOKEN_FILE } }"
	start
	await 'a cluster that did not stop cleanly' takt ctl attention get
	send_trace alone
}

start_second_cluster() {
	interrupt
	configure_node prod
	start
	use staging 5
	configure_node staging
	await 'its own .cluster.prefix' start
}

# start_unreachable PROBLEM: the process advertises a port on which nothing listens.
start_unreachable() {
	configure_node prod '' "advertise_address: '$PAGE_HOST:9097'"
	start_in_background
	has_problem "$1"
}

start_broker() {
	java -XX:+UseSerialGC -Xmx512m -cp "$TOOLS/kafka/*" kafka.Kafka takt-roles/kafka/server.properties >>takt-roles/kafka/log 2>&1 &
	echo $! >takt-roles/kafka/pid
}

# send_to_kafka NAME: sends a trace, and waits until the block builder and a live store have read it.
send_to_kafka() {
	local before
	builder_spans() { curl "http://$NET.15:3200/metrics" | sed -n 's/^takt_live_spans //p'; }
	# shellcheck disable=SC2317 # `await` calls it.
	has_changed() { [ "$(builder_spans)" = "$before" ] || echo yes; }
	before=$(builder_spans)
	send_trace "$1" "$NET.11"
	await yes has_changed
	finds "$1"
}

# reports_loss N: waits until the block builder has noticed its Nth loss, and results say so.
reports_loss() {
	await "takt_kafka_partition_resets_total $1" curl "http://$NET.15:3200/metrics"
	has_problem kafka_lost_records
	await 'Kafka lost records' search
}

# recovers NEW OLD…: sends the trace NEW, and dismisses a loss again if another reader reports it late, as the runbook says.
recovers() {
	# shellcheck disable=SC2317 # `await` calls it.
	dismiss() { if is_complete; then echo 'is complete'; else curl -X DELETE "$TAKT_ENDPOINT/partition/losses"; fi; }
	await partialSuccess send_trace "$1" "$NET.11"
	finds "$1"
	await 'is complete' dismiss
	finds_all "$@"
}

# The broker loses its disk, so Takt creates its topics again.
recreate_topic() {
	interrupt
	on 1 interrupt
	use . 12
	make roles
	send_to_kafka checkout
	end KILL takt-roles/kafka/pid
	find takt-roles/kafka/data -mindepth 1 ! -name meta.properties -delete
	start_broker
	await partialSuccess send_trace refund "$NET.11"
	reports_loss 1
}

# The broker loses its newest record, as after an unclean leader election. The records before it survive.
truncate_partition() {
	local sizes size file
	has_no_problem kafka_lost_records
	sizes=$(stat -c '%s %n' takt-roles/kafka/data/takt-ingest-[0-9]*/*.log)
	send_to_kafka truncated
	end KILL takt-roles/kafka/pid
	while read -r size file; do truncate -s "$size" "$file"; done <<<"$sizes"
	start_broker
	reports_loss 2
}
