// The build uses this module instead of the SDK's `method_options_pb`. Only the server reads those options, so pages
// need not download their description. Any file can stand in as the dependency, and the runtime has this one already.

export { file_google_protobuf_descriptor as file_takt_admin_v1_method_options } from "@bufbuild/protobuf/wkt";
