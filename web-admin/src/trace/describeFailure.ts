import { HTTP_STATUS } from "./semconv";
import { type Attribute, formatOtlpValue, type Span } from "./span";

const textOf = (attributes: Attribute[] | undefined, key: string) =>
  formatOtlpValue(attributes?.find((it) => it.key === key)?.value);

/** Returns the attributes of the exception that decides a span's error group, which is the last one. */
const lastException = (events: Span["events"]) =>
  events?.findLast(({ attributes }) => textOf(attributes, "exception.type") || textOf(attributes, "exception.message"))
    ?.attributes;

export const stackTraceOf = ({ events }: Span) => textOf(lastException(events), "exception.stacktrace");

/** Returns the type and the first line of a failed span's error. Empty if the span has neither. */
export function describeFailure({ attributes, events, status }: Span): string {
  const exception = lastException(events);
  const code = HTTP_STATUS.map((key) => textOf(attributes, key)).find(Boolean);

  const type = textOf(exception, "exception.type") || textOf(attributes, "error.type");
  const message = textOf(exception, "exception.message") || status?.message || "";
  const text = [type, message.trim().split("\n")[0]].filter(Boolean).join(": ");
  return text || (Number(code) >= 400 ? `HTTP ${code}` : "");
}
