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
