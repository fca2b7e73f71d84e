import { type DescField, type JsonValue, ScalarType } from "@bufbuild/protobuf";
import { useState } from "react";
import { fieldUnit } from "../../format/fieldUnit";
import { FormField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { TextWithCode } from "../../ui/TextWithCode";
import css from "./RuleForm.module.css";
import { toWireValue, withoutWireUnits } from "./scalars";

type Props = {
  field: DescField;
  label: string;
  help: string;
  value: JsonValue | undefined;
  onChange: (value: JsonValue | undefined) => void;
};

/** The input for a scalar field. Lists and maps have one entry per line. */
export function ScalarInput({ field, label, help, value, onChange }: Props) {
  const unit = fieldUnit(field);
  const [typed, setTyped] = useState(() =>
    unit && /^\d+$/.test(String(value)) ? unit.format(BigInt(String(value))) : toInputText(value),
  );
  if (unit) {
    const type = (text: string) => {
      setTyped(text);
      onChange(text.trim() ? toWireValue(unit, text) : undefined);
    };
    return <QuantityField label={label} help={withoutWireUnits(help)} unit={unit} value={typed} onValueChange={type} />;
  }
  if (field.scalar === ScalarType.BOOL && field.fieldKind === "scalar")
    return (
      <label className={css.check}>
        <input type="checkbox" checked={value === true} onChange={(event) => onChange(event.target.checked)} />
        {label}
        <small>
          <TextWithCode>{help}</TextWithCode>
        </small>
      </label>
    );
  const many = field.fieldKind === "list" || field.fieldKind === "map";
  const read = (text: string) => (field.scalar === ScalarType.STRING ? text : text.trim());
  const change = (text: string) => {
    setTyped(text);
    const lines = text.split("\n").filter((line) => line.trim());
    if (field.fieldKind === "map")
      onChange(
        Object.fromEntries(lines.map((line) => [line.split("=")[0]?.trim(), line.split("=").slice(1).join("=")])),
      );
    else if (many) onChange(lines.map(read));
    else onChange(text.trim() ? read(text) : undefined);
  };
  return (
    <FormField
      label={label}
      help={`${help}${field.fieldKind === "map" ? " Enter one name=value pair per line." : many ? " Enter one per line." : ""}`}
    >
      {many ? (
        <textarea rows={2} spellCheck={false} value={typed} onChange={(event) => change(event.target.value)} />
      ) : (
        <input spellCheck={false} value={typed} onChange={(event) => change(event.target.value)} />
      )}
    </FormField>
  );
}

function toInputText(value: JsonValue | undefined): string {
  if (value === undefined || value === null) return "";
  if (Array.isArray(value)) return value.join("\n");
  if (typeof value === "object")
    return Object.entries(value)
      .map(([key, one]) => `${key}=${one}`)
      .join("\n");
  return String(value);
}
