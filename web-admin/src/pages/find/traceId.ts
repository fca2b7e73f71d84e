/** Whether a text has the form of a 64-bit or 128-bit trace ID. Other IDs, such as those of orders, can have it too. */
export const looksLikeTraceId = (text: string) => /^[0-9a-f]{16,32}$/i.test(text);
