version: v2
modules:
  - path: .
lint:
  use:
    - STANDARD
  ignore:
    # Names, casing and layout are Tempo's and Jaeger's; they are a contract and not ours to improve.
    - jaeger
    - tempopb
breaking:
  use:
    - WIRE_JSON
    # WIRE_JSON allows deletions, which break programs that were written against a release.
    - ENUM_VALUE_NO_DELETE
    - FIELD_NO_DELETE
    - PACKAGE_SERVICE_NO_DELETE
    - RPC_NO_DELETE
  ignore_only:
    # These messages pass only between processes, which run beside the previous release only. You may delete a field
    # that it can do without. WIRE_JSON still requires you to reserve its number and name.
    ENUM_VALUE_NO_DELETE: [takt/ingest, takt/query]
    FIELD_NO_DELETE: [takt/ingest, takt/query]
