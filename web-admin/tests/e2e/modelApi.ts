// A mock of OpenAI's API. Its model first calls a tool, and responds with text once it has the tool's result.
import type { MockHandler } from "./programs";

type ModelRequest = { model: string; messages?: { role: string }[]; input?: { type?: string }[] };

const TOOL_CALL = { name: "find_order", arguments: '{"order":42}' };
const TEXT_CHUNKS = ["Your order ", "arrives ", "tomorrow."];

type Tokens = { input: number; output: number };
const TOOL_CALL_TOKENS: Tokens = { input: 100, output: 20 };
const TEXT_TOKENS: Tokens = { input: 150, output: 7 };

export const modelApi: MockHandler<ModelRequest> = (request, path) =>
  path === "/responses" ? createResponse(request) : createChatCompletion(request);

function createChatCompletion({ model, messages = [] }: ModelRequest): Response {
  const common = { id: `chat-${messages.length}`, created: 1, model };
  const usage = ({ input, output }: Tokens) => ({
    prompt_tokens: input,
    completion_tokens: output,
    total_tokens: input + output,
  });

  if (messages.at(-1)?.role !== "tool") {
    const toolCalls = [{ id: "call-1", type: "function", function: TOOL_CALL }];
    const message = { role: "assistant", content: null, tool_calls: toolCalls };
    const choices = [{ index: 0, message, finish_reason: "tool_calls" }];
    return Response.json({ ...common, object: "chat.completion", choices, usage: usage(TOOL_CALL_TOKENS) });
  }

  const chunks = [
    { choices: [{ index: 0, delta: { role: "assistant", content: "" } }] },
    ...TEXT_CHUNKS.map((content) => ({ choices: [{ index: 0, delta: { content } }] })),
    { choices: [{ index: 0, delta: {}, finish_reason: "stop" }] },
    { choices: [], usage: usage(TEXT_TOKENS) },
  ].map((chunk) => JSON.stringify({ ...common, object: "chat.completion.chunk", ...chunk }));
  const events = [...chunks, "[DONE]"].map((data) => `data: ${data}\n\n`);
  return new Response(events.join(""), { headers: { "content-type": "text/event-stream" } });
}

function createResponse({ model, input = [] }: ModelRequest): Response {
  const hasToolResult = input.at(-1)?.type === "function_call_output";
  const content = [{ type: "output_text", text: TEXT_CHUNKS.join(""), annotations: [] }];
  const item = hasToolResult
    ? { type: "message", role: "assistant", content }
    : { type: "function_call", call_id: "call-1", ...TOOL_CALL };
  const tokens = hasToolResult ? TEXT_TOKENS : TOOL_CALL_TOKENS;

  return Response.json({
    id: `response-${input.length}`,
    object: "response",
    created_at: 1,
    status: "completed",
    model,
    output: [{ id: `item-${input.length}`, status: "completed", ...item }],
    parallel_tool_calls: true,
    tool_choice: "auto",
    tools: [],
    usage: {
      input_tokens: tokens.input,
      input_tokens_details: { cached_tokens: 0 },
      output_tokens: tokens.output,
      output_tokens_details: { reasoning_tokens: 0 },
      total_tokens: tokens.input + tokens.output,
    },
  });
}
