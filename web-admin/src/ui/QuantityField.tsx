import type { ComponentProps } from "react";
import { parseOptional, type Unit } from "../format/units";
import { TextField } from "./Dialog";

type Props = Omit<ComponentProps<typeof TextField>, "errorMessage" | "reading"> & { unit: Unit };

/** A field for an amount, size, rate or duration. It shows how it reads the text, or why it cannot. */
export function QuantityField({ unit, ...field }: Props) {
  const value = parseOptional(unit, field.value ?? "");
  return (
    <TextField
      spellCheck={false}
      autoComplete="off"
      {...field}
      aria-invalid={value === undefined}
      errorMessage={value === undefined ? unit.hint : undefined}
      reading={typeof value === "bigint" ? unit.format(value) : undefined}
    />
  );
}
