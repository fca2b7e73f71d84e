# For steps 3 and 4 of migrate.md: a second Takt stands in for Tempo, and one trace goes through the page's Collector.

hosts() { sed -E "s/\btakt:([0-9]{4})/$NET.1:\1/; s/\btempo:([0-9]{4})/$NET.2:\1/"; }

mkdir tempo && (cd tempo && PAGE_HOST=$NET.2 serve 'multitenancy: { enabled: true }')
hosts <both.yaml >.both.yaml
echo "receivers: { otlp: { protocols: { http: { endpoint: '$NET.3:4318' } } } }" >.receiver.yaml
otelcol --config .receiver.yaml --config .both.yaml &
await 404 curl "http://$NET.3:4318/"

# Old enough to be compared.
span='"traceId": "5b8efff798038103d269b633813fc60c", "spanId": "eee19b7ec3c1b174", "name": "checkout", "kind": 2'
span+=", \"startTimeUnixNano\": \"$((EPOCHSECONDS - 200))000000000\", \"endTimeUnixNano\": \"$((EPOCHSECONDS - 199))000000000\""
await '"metrics"' curl --user "shop:$TOKEN" "http://$NET.1:3200/api/search"
curl --json "{\"resourceSpans\": [{\"scopeSpans\": [{\"spans\": [{$span}]}]}]}" "http://$NET.3:4318/v1/traces"
await checkout curl --user "shop:$TOKEN" "http://$NET.1:3200/api/search"
await checkout curl --header 'x-scope-orgid: shop' "http://$NET.2:3200/api/search"

# `--watch` pauses for a moment only, and gets Ctrl-C after its second report.
takt() {
	local words
	mapfile -t words < <(printf '%s\n' "${@/#10m/100ms}" | hosts)
	[[ $* == *--watch* ]] || { command takt "${words[@]}"; return; }
	(exec takt "${words[@]}" >.watch.log 2>&1) &
	await ' failed.* failed' cat .watch.log
	kill -INT $!
	wait $! || { cat .watch.log; return 1; }
	cat .watch.log
}
