/** The fields of a group's definition that the console shows. The server validates the rest. */
type Definition = {
  name?: unknown;
  namespace?: unknown;
  rules?: { alert?: string; record?: string }[];
};

/** Parses the definition of a rule group. Returns undefined unless it is a JSON object. */
function parseDefinition(text: string): Definition | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" && value !== null && !Array.isArray(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the names of the alerting and recording rules in a group that the server has stored. */
export const ruleNames = (definition: string) =>
  parseDefinition(definition)?.rules?.flatMap(({ alert, record }) => alert ?? record ?? []) ?? [];

/** Indents a stored definition for editing. */
export function formatDefinition(definition: string): string {
  const parsed = parseDefinition(definition);
  return parsed ? JSON.stringify(parsed, undefined, 2) : definition;
}

/** Returns whether an edited definition names another group than `name`. Saving it would overwrite that group. */
export function isRenamed(definition: string, name: string): boolean {
  const group = parseDefinition(definition);
  if (typeof group?.name !== "string") return false;
  return (group.namespace ? `${group.namespace}/${group.name}` : group.name) !== name;
}
