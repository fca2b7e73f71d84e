import type { DescField, DescMessage, DescOneof, JsonObject, JsonValue } from "@bufbuild/protobuf";
import { createContext, useContext } from "react";
import type { PolicyTypeField } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { PolicyRuleSchema } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { Button } from "../../ui/controls";
import { Field } from "../../ui/Dialog";
import { Prose } from "../../ui/Prose";
import css from "./RuleForm.module.css";
import { Scalar } from "./Scalar";
import { choice, explain, words } from "./scalars";
import { options } from "./types";

export type Described = Pick<PolicyTypeField, "name" | "description" | "values" | "fields">;

/** The server's descriptions of all policy types. It is a context because rules can be nested. */
export const Catalogue = createContext<readonly Described[]>([]);

type Of<T> = { of: readonly Described[]; value: T; onChange: (value: T) => void };

/** A form generated from a message's schema. `value` is the message's JSON, with the `.proto` file's field names. */
export function MessageForm({ desc, of, value, onChange }: Of<JsonObject> & { desc: DescMessage }) {
  const catalogue = useContext(Catalogue);
  const known = desc.typeName === PolicyRuleSchema.typeName ? catalogue : of;
  return desc.members.map((member) =>
    member.kind === "oneof" ? (
      <OneOf key={member.name} oneof={member} of={known} value={value} onChange={onChange} />
    ) : (
      <Value
        key={member.name}
        field={member}
        said={known.find(({ name }) => name === member.name)}
        value={value[member.name]}
        onChange={(next) => onChange(put(value, member.name, next))}
      />
    ),
  );
}

function put(value: JsonObject, name: string, next: JsonValue | undefined): JsonObject {
  const { [name]: _, ...rest } = value;
  return next === undefined ? rest : { ...rest, [name]: next };
}

/** The fields for a protobuf oneof: a selector for the case, and the form of the selected case. */
function OneOf({ oneof, of, value, onChange }: Of<JsonObject> & { oneof: DescOneof }) {
  const chosen = oneof.fields.find(({ name }) => name in value);
  const said = of.find(({ name }) => name === chosen?.name);
  const types = oneof.name === "rule";
  const choose = (name: string) => {
    const rest = oneof.fields.reduce((all, field) => put(all, field.name, undefined), value);
    const field = oneof.fields.find((field) => field.name === name);
    onChange(field ? { ...rest, [name]: field.fieldKind === "message" ? {} : "" } : rest);
  };
  return (
    <>
      <Field label={types ? "Type" : words(oneof.name)} help={!types && said?.description}>
        <select value={chosen?.name ?? ""} onChange={(event) => choose(event.target.value)}>
          <option value="">Select…</option>
          {options(oneof, chosen).map(({ name }) => (
            <option key={name} value={name}>
              {words(name)}
              {types && `: ${of.find((one) => one.name === name)?.description}`}
            </option>
          ))}
        </select>
      </Field>
      {chosen && (
        <Value
          key={chosen.name}
          field={chosen}
          said={said}
          value={value[chosen.name]}
          onChange={(next) => onChange({ ...value, [chosen.name]: next ?? "" })}
        />
      )}
    </>
  );
}

type ValueProps = {
  field: DescField;
  said: Described | undefined;
  value: JsonValue | undefined;
  onChange: (value: JsonValue | undefined) => void;
};

function Value({ field, said, value, onChange }: ValueProps) {
  const help = said?.description ?? "";
  const label = words(field.name);
  if (field.fieldKind === "message")
    return field.message.members.length === 0 ? null : (
      <fieldset className={css.part}>
        <legend className={field.oneof ? "unseen" : undefined}>{label}</legend>
        {!field.oneof && (
          <small>
            <Prose>{help}</Prose>
          </small>
        )}
        <MessageForm desc={field.message} of={said?.fields ?? []} value={asObject(value)} onChange={onChange} />
      </fieldset>
    );
  if (field.fieldKind === "list" && field.listKind === "message")
    return <Several field={field} desc={field.message} said={said} value={value} onChange={onChange} />;
  const values = said?.values.map(({ name }) => name) ?? [];
  if (field.fieldKind === "list" && field.listKind === "enum") {
    const chosen = Array.isArray(value) ? value : [];
    return (
      <fieldset className={css.choices}>
        <legend>{label}</legend>
        {said?.values.map(({ name, description }) => (
          <label key={name} title={description}>
            <input
              type="checkbox"
              checked={chosen.includes(name)}
              onChange={() =>
                onChange(chosen.includes(name) ? chosen.filter((one) => one !== name) : [...chosen, name])
              }
            />
            {choice(name, values)}
          </label>
        ))}
        <small>
          <Prose>{help}</Prose>
        </small>
      </fieldset>
    );
  }
  if (field.fieldKind === "enum")
    return (
      <Field label={label} help={help}>
        <select value={String(value ?? "")} onChange={(event) => onChange(event.target.value || undefined)}>
          <option value="">Not set</option>
          {values.map((name) => (
            <option key={name} value={name}>
              {choice(name, values)}
            </option>
          ))}
        </select>
      </Field>
    );
  return <Scalar field={field} label={label} help={help} value={value} onChange={onChange} />;
}

const asObject = (value: JsonValue | undefined): JsonObject =>
  typeof value === "object" && value !== null && !Array.isArray(value) ? value : {};

/** The fields for a repeated message, with buttons to add and remove items. */
function Several({ field, desc, said, value, onChange }: ValueProps & { desc: DescMessage }) {
  const all = Array.isArray(value) ? value : [];
  const one = { policies: "rule", cases: "case", parts: "part", conditions: "condition" }[field.name] ?? field.name;
  return (
    <fieldset className={css.several}>
      <legend>{words(field.name === "policies" ? "rules" : field.name)}</legend>
      <small>{said && <Prose>{explain("text", said.description)}</Prose>}</small>
      {all.map((item, index) => (
        // Items have no IDs. The key includes the length, so that adding or removing one resets the inputs.
        <div key={`${index} of ${all.length}`} className={css.part}>
          <MessageForm
            desc={desc}
            of={said?.fields ?? []}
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
