import { splitCodeSpans } from "./codeSpans";

/** Renders text from the server, with the parts between backticks as code. */
export const TextWithCode = ({ children }: { children: string }) =>
  splitCodeSpans(children).map((part, at) => (at % 2 ? <code key={at}>{part}</code> : part));
