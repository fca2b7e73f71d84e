import type { DescField, DescMessage, DescOneof, JsonObject, JsonValue } from "@bufbuild/protobuf";
import { createContext, useContext } from "react";
import type { PolicyTypeField } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { PolicyRuleSchema } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { Button } from "../../ui/controls";
import { FormField } from "../../ui/Dialog";
import { TextWithCode } from "../../ui/TextWithCode";
import css from "./RuleForm.module.css";
import { selectableOneofFields } from "./ruleOptions";
import { ScalarInput } from "./ScalarInput";
import { enumValueLabel, fieldNameToLabel } from "./scalars";

export type FieldDescription = Pick<PolicyTypeField, "name" | "description" | "values" | "fields">;

/** The server's descriptions of all policy types. It is a context because rules can be nested. */
export const PolicyTypesContext = createContext<readonly FieldDescription[]>([]);

type SchemaFormProps<T> = { of: readonly FieldDescription[]; value: T; onChange: (value: T) => void };

/** A form generated from a message's schema. `value` is the message's JSON, with the `.proto` file's field names. */
export function ProtoMessageForm({ desc, of, value, onChange }: SchemaFormProps<JsonObject> & { desc: DescMessage }) {
  const catalogue = useContext(PolicyTypesContext);
  const known = desc.typeName === PolicyRuleSchema.typeName ? catalogue : of;
  return desc.members.map((member) =>
    member.kind === "oneof" ? (
      <OneofFields key={member.name} oneof={member} of={known} value={value} onChange={onChange} />
    ) : (
      <FieldInput
        key={member.name}
        field={member}
        docs={known.find(({ name }) => name === member.name)}
        value={value[member.name]}
        onChange={(next) => onChange(withField(value, member.name, next))}
      />
    ),
  );
}

function withField(value: JsonObject, name: string, next: JsonValue | undefined): JsonObject {
  const { [name]: _, ...rest } = value;
  return next === undefined ? rest : { ...rest, [name]: next };
}

/** The fields for a protobuf oneof: a selector for the case, and the form of the selected case. */
function OneofFields({ oneof, of, value, onChange }: SchemaFormProps<JsonObject> & { oneof: DescOneof }) {
  const chosen = oneof.fields.find(({ name }) => name in value);
  const docs = of.find(({ name }) => name === chosen?.name);
  const types = oneof.name === "rule";
  const choose = (name: string) => {
    const rest = oneof.fields.reduce((all, field) => withField(all, field.name, undefined), value);
    const field = oneof.fields.find((field) => field.name === name);
    onChange(field ? { ...rest, [name]: field.fieldKind === "message" ? {} : "" } : rest);
  };
  return (
    <>
      <FormField label={types ? "Type" : fieldNameToLabel(oneof.name)} help={!types && docs?.description}>
        <select value={chosen?.name ?? ""} onChange={(event) => choose(event.target.value)}>
          <option value="">Select…</option>
          {selectableOneofFields(oneof, chosen).map(({ name }) => (
            <option key={name} value={name}>
              {fieldNameToLabel(name)}
              {types && `: ${of.find((one) => one.name === name)?.description}`}
            </option>
          ))}
        </select>
      </FormField>
      {chosen && (
        <FieldInput
          key={chosen.name}
          field={chosen}
          docs={docs}
          value={value[chosen.name]}
          onChange={(next) => onChange({ ...value, [chosen.name]: next ?? "" })}
        />
      )}
    </>
  );
}

type FieldInputProps = {
  field: DescField;
  docs: FieldDescription | undefined;
  value: JsonValue | undefined;
  onChange: (value: JsonValue | undefined) => void;
};

function FieldInput({ field, docs, value, onChange }: FieldInputProps) {
  const help = docs?.description ?? "";
  const label = fieldNameToLabel(field.name);
  if (field.fieldKind === "message")
    return field.message.members.length === 0 ? null : (
      <fieldset className={css.part}>
        <legend className={field.oneof ? "unseen" : undefined}>{label}</legend>
        {!field.oneof && (
          <small>
            <TextWithCode>{help}</TextWithCode>
          </small>
        )}
        <ProtoMessageForm desc={field.message} of={docs?.fields ?? []} value={asObject(value)} onChange={onChange} />
      </fieldset>
    );
  if (field.fieldKind === "list" && field.listKind === "message")
    return <RepeatedFields field={field} desc={field.message} docs={docs} value={value} onChange={onChange} />;
  const values = docs?.values.map(({ name }) => name) ?? [];
  if (field.fieldKind === "list" && field.listKind === "enum") {
    const chosen = Array.isArray(value) ? value : [];
    return (
      <fieldset className={css.choices}>
        <legend>{label}</legend>
        {docs?.values.map(({ name, description }) => (
          <label key={name} title={description}>
            <input
              type="checkbox"
              checked={chosen.includes(name)}
              onChange={() =>
                onChange(chosen.includes(name) ? chosen.filter((one) => one !== name) : [...chosen, name])
              }
            />
            {enumValueLabel(name, values)}
          </label>
        ))}
        <small>
          <TextWithCode>{help}</TextWithCode>
        </small>
      </fieldset>
    );
  }
  if (field.fieldKind === "enum")
    return (
      <FormField label={label} help={help}>
        <select value={String(value ?? "")} onChange={(event) => onChange(event.target.value || undefined)}>
          <option value="">Not set</option>
          {values.map((name) => (
            <option key={name} value={name}>
              {enumValueLabel(name, values)}
            </option>
          ))}
        </select>
      </FormField>
    );
  return <ScalarInput field={field} label={label} help={help} value={value} onChange={onChange} />;
}

const asObject = (value: JsonValue | undefined): JsonObject =>
  typeof value === "object" && value !== null && !Array.isArray(value) ? value : {};

/** The fields for a repeated message, with buttons to add and remove items. */
function RepeatedFields({ field, desc, docs, value, onChange }: FieldInputProps & { desc: DescMessage }) {
  const all = Array.isArray(value) ? value : [];
  const one = { policies: "rule", cases: "case", parts: "part", conditions: "condition" }[field.name] ?? field.name;
  return (
    <fieldset className={css.several}>
      <legend>{fieldNameToLabel(field.name === "policies" ? "rules" : field.name)}</legend>
      <small>{docs && <TextWithCode>{docs.description}</TextWithCode>}</small>
      {all.map((item, index) => (
        // Items have no IDs. The key includes the length, so that adding or removing one resets the inputs.
        <div key={`${index} of ${all.length}`} className={css.part}>
          <ProtoMessageForm
            desc={desc}
            of={docs?.fields ?? []}
            value={asObject(item)}
            onChange={(next) => onChange(all.with(index, next))}
          />
          <Button onClick={() => onChange(all.toSpliced(index, 1))}>Remove this {one}</Button>
        </div>
      ))}
      <Button onClick={() => onChange([...all, {}])}>Add a {one}</Button>
    </fieldset>
  );
}
