import type { ReactNode } from "react";
import { formatCount } from "../../format/quantity";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { NamedCount } from "./report";

type Props = { title: string; column: string; rows: readonly NamedCount[]; children?: ReactNode };

/** A table of failure counts by name. `children` follow the table. */
export const CountsSection = ({ title, column, rows, children }: Props) => (
  <Section title={title}>
    <SimpleTable
      label={title}
      rows={rows}
      id={({ name }) => name}
      empty="None."
      columns={[
        { name: column, width: "auto", cell: ({ name }) => name || "(none)" },
        { name: "Count", width: "80px", number: true, cell: ({ count }) => formatCount(Math.round(count)) },
      ]}
    />
    {children}
  </Section>
);
