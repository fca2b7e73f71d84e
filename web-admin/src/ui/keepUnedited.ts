const serialize = (value: unknown) =>
  JSON.stringify(value, (_, one: unknown) => (typeof one === "bigint" ? String(one) : one));

/**
 * Returns `edited`, with the stored value for each field that the user has not changed. `opened` is what the form would
 * submit without any edit. A form's text cannot express every stored value, such as the seconds of a time.
 */
export function keepUnedited<T extends object>(stored: object | undefined, opened: T, edited: T): T {
  if (!stored) return edited;

  const result: Record<string, unknown> = { ...stored };
  for (const key of Object.keys({ ...opened, ...edited }) as (keyof T & string)[]) {
    if (serialize(opened[key]) !== serialize(edited[key])) result[key] = edited[key];
  }
  // Without its type name the result is a plain initialiser, whose nested objects protobuf converts to messages.
  const { $typeName: _, ...fields } = result;
  return fields as T;
}
