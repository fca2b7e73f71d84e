import type { ModelUsage, TokenUsage } from "./report";

type Period = "current" | "previous";
export type ModelTotals = Record<Period, TokenUsage> & { model: string };

/** Adds up the usage of each model over all services. The model with the most tokens comes first. */
export function totalsByModel(usage: readonly ModelUsage[]): ModelTotals[] {
  const tokens = ({ current }: ModelTotals) => current.inputTokens + current.outputTokens;
  return Array.from(
    Map.groupBy(usage, ({ model }) => model),
    ([model, rows]) => {
      const total = (period: Period): TokenUsage => {
        const sum = (field: keyof TokenUsage) => rows.reduce((sum, row) => sum + (row[period]?.[field] ?? 0), 0);
        return { calls: sum("calls"), inputTokens: sum("inputTokens"), outputTokens: sum("outputTokens") };
      };
      return { model, current: total("current"), previous: total("previous") };
    },
  ).sort((a, b) => tokens(b) - tokens(a));
}
