// Generates valid TraceQL queries from a seed, for the tests of the query editor.

/** Strings with the characters that an editor could mistake for code. */
const STRINGS = ['"pay"', '""', '"GET /a b"', '"a \\"("', '"{ | "', '"c:\\\\"', '"http://a"', "`(`", '`a " {`'];
const STRING_FIELDS = ["name", "span:name", "resource.service.name", "span.payment.method", 'span."a (b"', ".note"];
const NUMBER_FIELDS = ["span.amount", "duration", "span:childCount", "span.amount * 2"];

export function validQueries(seed: number, count: number): string[] {
  let state = seed;
  const pick = <T>(all: readonly T[]): T => {
    state = (state * 48_271) % 2_147_483_647;
    return all[Math.floor((state / 2_147_483_647) * all.length)]!;
  };
  const oneOf = (...makers: (() => string)[]) => pick(makers)();
  const space = () => pick([" ", " ", " ", " ", "  ", ' /* (" */ ', " // {\n"]);
  const padding = () => pick([" ", " ", ""]);

  const comparison = () =>
    oneOf(
      () => `${pick(STRING_FIELDS)} ${pick(["=", "!="])}${padding()}${pick(STRINGS)}`,
      () => `${pick(STRING_FIELDS)} ${pick(["=~", "!~"])} ${pick(['"pay.*"', "`\\d{2}`", '"(a|b) "'])}`,
      () => `${pick(NUMBER_FIELDS)} ${pick([">", "<=", "="])} ${pick(["100", "1", ".5", "-1", "2s", "span.limit"])}`,
      () => pick(["status = error", "kind != server", "span.cached", "span.payment != nil", "!span.cached"]),
    );
  const condition = (): string =>
    oneOf(
      comparison,
      comparison,
      () => `${comparison()}${space()}${pick(["&&", "||"])} ${comparison()}`,
      () => `${pick(["", "!"])}(${condition()})`,
    );
  const filter = () => oneOf(() => "{ }", ...Array(4).fill(() => `{${padding()}${condition()}${padding()}}`));
  const spansets = () =>
    oneOf(
      filter,
      filter,
      () => `${filter()}${space()}${pick(["||", "&&", ">>", "!<", "~"])} ${filter()}`,
      () => `${filter()} && (${filter()} | count() > 1)`,
      () => `!${filter()}`,
    );
  const stage = () => pick(["select(span.amount, name)", "by(name)", "count() > 1", "avg(duration) > 1s", filter()]);
  const metric = () =>
    pick(["rate()", "count_over_time()", "max_over_time(span.amount)", "quantile_over_time(duration, .9)"]) +
    pick(["", " by (name)", " by (span.payment.method, kind)"]);
  const query = () =>
    oneOf(
      spansets,
      () => `${spansets()} | ${stage()}${pick(["", " | order by duration", " with (dropped=true)"])}`,
      () => `${spansets()}${space()}| ${metric()}${pick(["", " | topk(1)", " > 1"])}`,
      () => `${pick(["", "1e2 * "])}(${filter()} | rate()) / (${filter()} | rate())`,
      () => pick([`${filter()} | compare(${filter()})`, "1 < count()"]),
    );
  return Array.from({ length: count }, query);
}
