// One trace of two spans as OTLP, and by each client of Jaeger and Zipkin: node clients.cjs UDP THRIFT_HTTP ZIPKIN TOKEN OTLP,
// with three ports and a URL.
// Prints the ids of the traces.
const jaeger = require('jaeger-client');
const zipkin = require('zipkin');
const { HttpLogger } = require('zipkin-transport-http');

const [udp, thrift, port, token, otlp] = process.argv.slice(2);

async function asOtlp() {
  const [traceId, root, now] = ['1'.repeat(32), '2'.repeat(16), `${Date.now()}000000`];
  const text = (key, stringValue) => [{ key, value: { stringValue } }];
  const spans = [
    { spanId: root, name: 'pay', kind: 2 },
    { spanId: '3'.repeat(16), parentSpanId: root, name: 'charge', kind: 3, status: { code: 2 }, attributes: text('card', 'größe'), events: [{ name: 'retry', timeUnixNano: now }] },
  ].map((span) => ({ ...span, traceId, startTimeUnixNano: now, endTimeUnixNano: now }));
  const body = JSON.stringify({ resourceSpans: [{ resource: { attributes: text('service.name', 'checkout') }, scopeSpans: [{ spans }] }] });
  await fetch(`${otlp}/v1/traces`, { method: 'POST', body, headers: { 'content-type': 'application/json', authorization: `Bearer ${token}` } });
  return traceId;
}

function byJaeger(reporter) {
  const tracer = jaeger.initTracer({ serviceName: 'checkout', sampler: { type: 'const', param: 1 }, reporter }, {});
  const root = tracer.startSpan('pay', { tags: { 'span.kind': 'server' } });
  const child = tracer.startSpan('charge', { childOf: root, tags: { 'span.kind': 'client', card: 'größe', error: true } });
  child.log({ event: 'retry' });
  child.finish();
  root.finish();
  return new Promise((done) => tracer.close(() => done(root.context().traceIdStr)));
}

function byZipkin(version, jsonEncoder) {
  const endpoint = `http://127.0.0.1:${port}/api/${version}/spans`;
  const logger = new HttpLogger({ endpoint, jsonEncoder, headers: { authorization: `Bearer ${token}` } });
  const recorder = new zipkin.BatchRecorder({ logger });
  const tracer = new zipkin.Tracer({ ctxImpl: new zipkin.ExplicitContext(), recorder, localServiceName: 'checkout' });
  const { Annotation: A } = zipkin;
  const record = (id, ...all) => tracer.letId(id, () => [new A.ServiceName('checkout'), ...all].forEach((it) => tracer.recordAnnotation(it)));
  const root = tracer.createRootId();
  const tags = [new A.BinaryAnnotation('card', 'größe'), new A.BinaryAnnotation('error', 'true')];
  record(root, new A.Rpc('pay'), new A.ServerRecv());
  record(tracer.createChildId(root), new A.Rpc('charge'), new A.ClientSend(), ...tags, new A.Message('retry'), new A.ClientRecv());
  record(root, new A.ServerSend());
  return new Promise((done) => logger.on('success', () => done(root.traceId)));
}

const alive = setTimeout(() => process.exit(1), 30_000);
Promise.all([
  asOtlp(),
  byJaeger({ agentHost: '127.0.0.1', agentPort: Number(udp) }),
  byJaeger({ collectorEndpoint: `http://127.0.0.1:${thrift}/api/traces`, username: 'shop', password: token }),
  byZipkin('v1', zipkin.jsonEncoder.JSON_V1),
  byZipkin('v2', zipkin.jsonEncoder.JSON_V2),
]).then((traces) => {
  console.log(traces.join('\n'));
  clearTimeout(alive);
});
