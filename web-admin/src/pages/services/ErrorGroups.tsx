import { formatCount } from "../../format/quantity";
import { EllipsizedName } from "../../trace/Name";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { ErrorLink } from "../errors/ErrorLink";
import type { TracesSearch } from "../traces/range";
import type { ErrorGroup, ServiceStats } from "./report";
import css from "./Services.module.css";

const COLUMNS: Column<ErrorGroup>[] = [
  {
    name: "Operation",
    width: "30%",
    cell: ({ operation }) => (
      <span className={css.operation}>
        <EllipsizedName>{operation}</EllipsizedName>
      </span>
    ),
  },
  { name: "Count", width: "80px", number: true, cell: ({ current }) => formatCount(current) },
  { name: "Period before", width: "112px", number: true, cell: ({ previous }) => formatCount(previous) },
];

type Props = { groups: readonly ErrorGroup[]; service: ServiceStats; search: TracesSearch };

/** The failures that began in a service, grouped by operation, cause and function. */
export const ErrorGroupsSection = ({ groups, service: { name: service, namespace }, search }: Props) => (
  <Section title="Errors that began here">
    <SimpleTable
      label="Errors that began here"
      rows={groups}
      id={({ operation, type, message, frames }) => JSON.stringify([operation, type, message, frames])}
      empty=""
      columns={[
        {
          name: "Error",
          width: "auto",
          cell: (group) => <ErrorLink group={{ ...group, service, namespace }} search={search} />,
        },
        ...COLUMNS,
      ]}
    />
  </Section>
);
