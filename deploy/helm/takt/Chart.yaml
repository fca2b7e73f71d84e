apiVersion: v2
name: takt
description: A distributed tracing platform with a Tempo-compatible API. Runs as one process, as a cluster on a bucket, or as separate roles with Kafka
type: application
version: 0.4.0
appVersion: 0.4.0
# The pods use the built-in `sleep` action in their preStop hook, because the image has no shell.
kubeVersion: ">=1.30.0-0"
keywords: [tracing, opentelemetry, traceql]
annotations:
  licenses: Apache-2.0
