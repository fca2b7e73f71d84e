version: v2
clean: true
inputs:
  - directory: ../../api/proto
    paths:
      - ../../api/proto/takt/admin/v1
      - ../../api/proto/takt/reasons/v1
      # The console's tests create their data with these services. tsconfig.json keeps them out of the package.
      - ../../api/proto/takt/control/v1/jobs.proto
      - ../../api/proto/takt/control/v1/usage.proto
plugins:
  - local: node_modules/.bin/protoc-gen-es
    out: src/gen
    include_imports: true
    opt: [target=ts, import_extension=js]
