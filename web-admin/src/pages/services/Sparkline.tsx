import css from "./Services.module.css";

const [WIDTH, HEIGHT, MARGIN] = [64, 18, 1.5];

type Props = {
  values: readonly (number | null)[] | undefined;
  isBad?: boolean;
  /** Whether this chart is the first to go in a narrow window. */
  isOptional?: boolean;
  /** The scale goes at least up to this value, so that noise near zero stays flat. */
  minTop?: number;
};

/** Draws values from zero to their maximum. A gap stays a gap, and a value without neighbours is a dot. */
export function Sparkline({ values, isBad, isOptional, minTop = Number.MIN_VALUE }: Props) {
  if (!values) return null;
  const top = Math.max(minTop, ...values.map((value) => value ?? 0));
  const path = values.map((value, at) => {
    if (value === null) return "";
    const x = MARGIN + ((WIDTH - 2 * MARGIN) * at) / Math.max(1, values.length - 1);
    const y = HEIGHT - MARGIN - ((HEIGHT - 2 * MARGIN) * value) / top;
    const point = `${x.toFixed(1)} ${y.toFixed(1)}`;
    return typeof values[at - 1] === "number" ? `L${point}` : `M${point}h0`;
  });
  return (
    <svg
      className={`${css.spark} ${isBad ? css.bad : ""} ${isOptional ? css.optional : ""}`}
      width={WIDTH}
      height={HEIGHT}
      aria-hidden="true"
    >
      <path d={path.join("")} />
    </svg>
  );
}
