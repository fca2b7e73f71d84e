// The spellings of the attributes that the console interprets, in order of preference. They are copies of the lists in
// `api/model/src/semconv.rs`, and a test in that file compares them.

export const ENVIRONMENT = ["deployment.environment.name", "deployment.environment"] as const;

export const HTTP_STATUS = ["http.response.status_code", "http.status_code"];

export const RPC_STATUS = [
  "rpc.status_code",
  "rpc.response.status_code",
  "rpc.grpc.status_code",
  "rpc.connect_rpc.error_code",
  "rpc.jsonrpc.error_code",
  "grpc.status_code",
];

export const INPUT_TOKENS = [
  "gen_ai.usage.input_tokens",
  "gen_ai.usage.prompt_tokens",
  "llm.token_count.prompt",
  "ai.usage.inputTokens",
  "ai.usage.promptTokens",
  "ai.usage.tokens",
];

export const OUTPUT_TOKENS = [
  "gen_ai.usage.output_tokens",
  "gen_ai.usage.completion_tokens",
  "llm.token_count.completion",
  "ai.usage.outputTokens",
  "ai.usage.completionTokens",
];
