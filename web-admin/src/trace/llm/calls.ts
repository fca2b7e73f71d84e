import { parseJson } from "../json";
import { INPUT_TOKENS, OUTPUT_TOKENS } from "../semconv";
import { type Attribute, type Span, toPlainValue, truncatedKeys } from "../span";

/** A piece of a message. `label` says what it is, unless it is ordinary text. */
export type MessagePart = { label?: string; text: string };
export type Message = { role: string; parts: MessagePart[]; isTruncated: boolean };

/** One call of a model, tool or agent. */
export type LlmCall = {
  /** The name of the model or tool. */
  target: string | undefined;
  inputTokens: number | undefined;
  outputTokens: number | undefined;
  input: Message[];
  output: Message[];
};

const MARKERS = [
  "gen_ai.operation.name",
  "gen_ai.provider.name",
  "gen_ai.system",
  "gen_ai.request.model",
  "gen_ai.input.messages",
  "gen_ai.output.messages",
  "gen_ai.prompt.0.content",
  "openinference.span.kind",
  "llm.model_name",
  "ai.operationId",
];

/** The TraceQL filter for the spans that may contain messages. */
export const LLM_SPAN_FILTER = `{ ${MARKERS.map((key) => `span.${key} != nil`).join(" || ")} || event:name =~ "gen_ai[.].*" }`;

/** Attributes or JSON fields by name. The sender chooses the values, so they can have any type. */
type Fields = Record<string, unknown>;

const isFields = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null && !Array.isArray(value);
const attributesToFields = (attributes: Attribute[] = []): Fields =>
  Object.fromEntries(attributes.map(({ key = "", value }) => [key, toPlainValue(value)]));
const parseIfJson = (value: unknown) => (typeof value === "string" ? (parseJson(value) ?? value) : value);
const toList = (value: unknown): unknown[] => (value === undefined || value === null ? [] : [value].flat());
const toText = (value: unknown) => (typeof value === "string" ? value : (JSON.stringify(value) ?? ""));
const toNonEmptyString = (value: unknown) => (typeof value === "string" && value) || undefined;
const toCount = (value: unknown) => (/^\d+$/.test(toText(value)) ? Number(value) : undefined);

/** Groups flattened keys such as `prefix.0.role` by their index. Returns each group's fields and its original keys. */
function groupIndexedKeys(fields: Fields, prefix: string): { fields: Fields; keys: string[] }[] {
  const entries = Object.keys(fields).flatMap((key) => {
    const [, index, name] = (key.startsWith(prefix) && /^\.(\d+)\.(.+)$/.exec(key.slice(prefix.length))) || [];
    // OpenInference repeats the name of the list in its items.
    return name
      ? [{ key, index: Number(index), name: name.replace(/^(message|message_content|tool_call)\./, "") }]
      : [];
  });
  entries.sort((a, b) => a.index - b.index);
  return Array.from(Map.groupBy(entries, ({ index }) => index).values(), (group) => ({
    fields: Object.fromEntries(group.map(({ key, name }) => [name, fields[key]])),
    keys: group.map(({ key }) => key),
  }));
}

function parseToolCall(call: unknown): MessagePart {
  if (!isFields(call)) return { label: "Tool call", text: toText(call) };
  const inner = isFields(call.function) ? call.function : call;
  const name = toNonEmptyString(inner.name ?? call["function.name"] ?? call.toolName) ?? "";
  return {
    label: `Tool call ${name}`.trim(),
    text: toText(inner.arguments ?? call["function.arguments"] ?? call.input ?? call.args),
  };
}

function parsePart(value: unknown): MessagePart {
  if (!isFields(value)) return { text: toText(value) };
  const type = toNonEmptyString(value.type) ?? "text";
  const text = value.content ?? value.text;
  if (["tool_call", "tool_use", "tool-call"].includes(type)) return parseToolCall(value);
  if (["tool_call_response", "tool_result", "tool-result"].includes(type)) {
    const output = isFields(value.output) ? value.output.value : value.output;
    return { label: "Tool result", text: toText(value.response ?? value.result ?? output ?? text) };
  }
  return { ...(type !== "text" && { label: type }), text: toText(text ?? value) };
}

/** Reads a list of content parts, also from JSON text. Any other content is one part. */
function contentParts(content: unknown): MessagePart[] {
  const list = parseIfJson(content);
  const isParts = Array.isArray(list) && list.length > 0 && list.every((item) => isFields(item) && "type" in item);
  return isParts ? list.map(parsePart) : [{ text: toText(content ?? "") }];
}

/** Reads one message in any of the conventions. A value that is not an object is the text of the message. */
function parseMessage(value: unknown, defaultRole: string, isTruncated: boolean): Message {
  const fields = isFields(value) ? value : { content: value };
  const items = (name: string) => [
    ...toList(parseIfJson(fields[name])),
    ...groupIndexedKeys(fields, name).map((it) => it.fields),
  ];
  const parts = [
    ...contentParts(fields.content),
    ...[...items("parts"), ...items("contents")].map(parsePart),
    ...items("tool_calls").map(parseToolCall),
  ].filter(({ label, text }) => label || text);
  return { role: toNonEmptyString(fields.role) ?? defaultRole, parts, isTruncated };
}

type MessageKeys = { role: string; lists: string[]; flattened: string[] };
const INPUT: MessageKeys = {
  role: "user",
  lists: ["gen_ai.input.messages", "gen_ai.prompt", "ai.prompt.messages"],
  flattened: ["gen_ai.prompt", "llm.input_messages"],
};
const OUTPUT: MessageKeys = {
  role: "assistant",
  lists: ["gen_ai.output.messages", "gen_ai.completion"],
  flattened: ["gen_ai.completion", "llm.output_messages"],
};

/** Returns the messages of the first convention that is present. Some libraries write several. */
function messagesFromAttributes(
  fields: Fields,
  { role, lists, flattened }: MessageKeys,
  truncated: ReadonlySet<string>,
): Message[] {
  const isMessage = (item: unknown) => isFields(item) && ("role" in item || "content" in item || "parts" in item);
  const fromList = (key: string) => {
    const items = toList(parseIfJson(fields[key]));
    return (items.every(isMessage) ? items : [fields[key]].map(toText)).map((it) =>
      parseMessage(it, role, truncated.has(key)),
    );
  };
  const fromKeys = (prefix: string) =>
    groupIndexedKeys(fields, prefix).map((it) =>
      parseMessage(
        it.fields,
        role,
        it.keys.some((key) => truncated.has(key)),
      ),
    );
  return [...lists.map(fromList), ...flattened.map(fromKeys)].find((messages) => messages.length > 0) ?? [];
}

/** Reads the convention with one event for each message, such as `gen_ai.user.message` and `gen_ai.choice`. */
function messagesFromEvents({ events = [] }: Span, pattern: RegExp, truncated: ReadonlySet<string>): Message[] {
  return events.flatMap(({ name = "", attributes }) => {
    const match = pattern.exec(name);
    if (!match) return [];
    const fields = attributesToFields(attributes);
    const body = parseIfJson(fields["gen_ai.event.content"]) ?? fields;
    const inner = isFields(body) ? (parseIfJson(body.message) ?? body) : body;
    const isTruncated = Object.keys(fields).some((key) => truncated.has(key));
    return [parseMessage(inner, match[1] ?? OUTPUT.role, isTruncated)];
  });
}

/** Reads the prompt as the application passed it to the Vercel AI SDK. */
function vercelPrompt(fields: Fields, truncated: ReadonlySet<string>): Message[] {
  const value = parseIfJson(fields["ai.prompt"]);
  const { system, prompt, messages }: Fields = isFields(value) ? value : { prompt: value };
  return [{ role: "system", content: system }, ...toList(messages ?? prompt)].map((message) =>
    parseMessage(message, INPUT.role, truncated.has("ai.prompt")),
  );
}

/** Reads the response of a model from the attributes of the Vercel AI SDK. */
function vercelResponse(fields: Fields, truncated: ReadonlySet<string>): Message {
  const keys = ["ai.response.text", "ai.response.object", "ai.response.toolCalls"];
  const [text, object, toolCalls] = keys.map((key) => fields[key]);
  const isTruncated = keys.some((key) => truncated.has(key));
  return parseMessage({ content: text ?? object, tool_calls: toolCalls }, OUTPUT.role, isTruncated);
}

const TARGET_KEYS = [
  "gen_ai.response.model",
  "gen_ai.request.model",
  "llm.model_name",
  "ai.response.model",
  "ai.model.id",
  "gen_ai.tool.name",
  "tool.name",
  "ai.toolCall.name",
];

/** Reads the call that a span describes. Returns nothing if the span has no messages. */
export function parseLlmCall(span: Span): LlmCall | undefined {
  const truncated = truncatedKeys(span);
  const events = span.events?.filter(({ name }) => name?.startsWith("gen_ai.")) ?? [];
  const fields = attributesToFields([...events.flatMap((event) => event.attributes ?? []), ...(span.attributes ?? [])]);
  const first = (keys: string[]) => keys.map((key) => fields[key]).find((value) => value !== undefined);
  const single = (role: string, key: string) =>
    fields[key] === undefined ? [] : [parseMessage({ content: fields[key] }, role, truncated.has(key))];
  // Spans of other kinds, such as the steps of a chain, repeat the same values many times.
  const hasValues = ["LLM", "TOOL", "AGENT"].includes(toText(fields["openinference.span.kind"]));
  const firstOf = (...candidates: Message[][]) =>
    candidates.map((all) => all.filter(({ parts }) => parts.length > 0)).find((all) => all.length > 0) ?? [];
  const input = firstOf(
    messagesFromAttributes(fields, INPUT, truncated),
    messagesFromEvents(span, /^gen_ai\.(system|user|assistant|tool)\.message$/, truncated),
    single("arguments", "gen_ai.tool.call.arguments"),
    single("arguments", "ai.toolCall.args"),
    vercelPrompt(fields, truncated),
    hasValues ? single("input", "input.value") : [],
  );
  if (input[0]?.role !== "system") input.unshift(...single("system", "gen_ai.system_instructions"));
  const output = firstOf(
    messagesFromAttributes(fields, OUTPUT, truncated),
    messagesFromEvents(span, /^gen_ai\.choice$/, truncated),
    single("result", "gen_ai.tool.call.result"),
    single("result", "ai.toolCall.result"),
    [vercelResponse(fields, truncated)],
    hasValues ? single("output", "output.value") : [],
  );
  if (input.length + output.length === 0) return undefined;
  return {
    target: toNonEmptyString(first(TARGET_KEYS)),
    inputTokens: toCount(first(INPUT_TOKENS)),
    outputTokens: toCount(first(OUTPUT_TOKENS)),
    input,
    output,
  };
}
