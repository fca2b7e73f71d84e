import type { ModelUsage, Periods, TokenUsage } from "./report";

export type ModelTotals = Required<Periods<TokenUsage>> & { model: string };

/** Adds up the usage of each model over all services. The model with the most tokens comes first. */
export function totalsByModel(usage: readonly ModelUsage[]): ModelTotals[] {
  const tokens = ({ current }: ModelTotals) => current.inputTokens + current.outputTokens;
  return Array.from(
    Map.groupBy(usage, ({ model }) => model),
    ([model, rows]) => {
      const total = (period: keyof Periods<TokenUsage>): TokenUsage => {
        const sum = (field: keyof TokenUsage) => rows.reduce((sum, row) => sum + (row[period]?.[field] ?? 0), 0);
        return { calls: sum("calls"), inputTokens: sum("inputTokens"), outputTokens: sum("outputTokens") };
      };
      return { model, current: total("current"), previous: total("previous") };
    },
  ).sort((a, b) => tokens(b) - tokens(a));
}
