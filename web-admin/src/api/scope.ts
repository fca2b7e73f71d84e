/** Returns the scope in which an operator sets the limits and rules of `tenant`, or the defaults. */
export const scopeOf = (tenant: string | undefined) => ({
  scope: tenant ? { case: "tenant" as const, value: tenant } : { case: "defaults" as const, value: true },
});
