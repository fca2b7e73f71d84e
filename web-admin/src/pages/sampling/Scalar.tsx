import { type DescField, type JsonValue, ScalarType } from "@bufbuild/protobuf";
import { useState } from "react";
import { Field } from "../../ui/Dialog";
import { Prose } from "../../ui/Prose";
import css from "./RuleForm.module.css";
import { explain, keep, show, unitOf } from "./scalars";

type Props = {
  field: DescField;
  label: string;
  help: string;
  value: JsonValue | undefined;
  onChange: (value: JsonValue | undefined) => void;
};

/** The input for a scalar field. Lists and maps have one entry per line. */
export function Scalar({ field, label, help, value, onChange }: Props) {
  const unit = unitOf(field, help);
  const [typed, type] = useState(() => written(value, (one) => show(unit, one)));
  if (field.scalar === ScalarType.BOOL && field.fieldKind === "scalar")
    return (
      <label className={css.check}>
        <input type="checkbox" checked={value === true} onChange={(event) => onChange(event.target.checked)} />
        {label}
        <small>
          <Prose>{help}</Prose>
        </small>
      </label>
    );
  const many = field.fieldKind === "list" || field.fieldKind === "map";
  const change = (text: string) => {
    type(text);
    const lines = text.split("\n").filter((line) => line.trim());
    if (field.fieldKind === "map")
      onChange(
        Object.fromEntries(lines.map((line) => [line.split("=")[0]?.trim(), line.split("=").slice(1).join("=")])),
      );
    else if (many) onChange(lines.map((line) => keep(unit, line)));
    else onChange(text.trim() ? keep(unit, text) : undefined);
  };
  return (
    <Field
      label={label}
      help={`${explain(unit, help)}${field.fieldKind === "map" ? " Enter one name=value pair per line." : many ? " Enter one per line." : ""}`}
    >
      {many ? (
        <textarea rows={2} spellCheck={false} value={typed} onChange={(event) => change(event.target.value)} />
      ) : (
        <input
          spellCheck={false}
          placeholder={{ duration: "500 ms", percent: "10 %", number: "", text: "" }[unit]}
          value={typed}
          onChange={(event) => change(event.target.value)}
        />
      )}
    </Field>
  );
}

function written(value: JsonValue | undefined, show: (one: string) => string): string {
  if (value === undefined || value === null) return "";
  if (Array.isArray(value)) return value.map((one) => show(String(one))).join("\n");
  if (typeof value === "object")
    return Object.entries(value)
      .map(([key, one]) => `${key}=${one}`)
      .join("\n");
  return show(String(value));
}
