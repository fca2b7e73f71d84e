import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { AttentionService } from "takt-admin/gen/takt/admin/v1/attention_pb";
import {
  type GetLicenceStatusResponse,
  type Licence,
  LicenceService,
  LicenceState,
} from "takt-admin/gen/takt/admin/v1/licences_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { Then } from "../../api/then";
import { count } from "../../format/quantity";
import { capital } from "../../format/text";
import { asDay } from "../../format/time";
import { Act } from "../../ui/Act";
import { State } from "../../ui/controls";
import { Empty } from "../../ui/Empty";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import { Facts, Section, Sections } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { OnlyNow } from "../OnlyNow";
import { AddLicence, AddRevocations, RemoveLicence } from "./AddLicence";
import { standings, states } from "./words";

const { getLicenceStatus, listLicences } = LicenceService.method;
const limits = (of: Record<string, bigint>) =>
  Object.entries(of)
    .map(([name, most]) => `${count(most)} ${name}`)
    .join(", ");

const columns: readonly Column<Licence>[] = [
  {
    name: "Licence",
    width: "auto",
    cell: ({ licence, claims }) => (
      <>
        <b className={page.name}>{claims?.customer}</b>
        <small>{licence}</small>
      </>
    ),
  },
  {
    name: "Grants",
    width: "22%",
    cell: ({ claims }) =>
      claims && [claims.edition, ...claims.features, limits(claims.limits)].filter(Boolean).join(", "),
  },
  { name: "Starts", width: "112px", cell: ({ claims }) => claims && asDay(claims.notBefore) },
  { name: "Expires", width: "112px", cell: ({ claims }) => claims && asDay(claims.expires) },
  {
    name: "State",
    width: "200px",
    cell: ({ standing }) => {
      const [text, tone] = standings[standing];
      return <State {...(tone && { tone })}>{text}</State>;
    },
  },
  {
    name: "(Actions)",
    width: "80px",
    number: true,
    cell: (licence) => (
      <span className={page.offer}>
        <Act form={(close) => <RemoveLicence licence={licence} onClose={close} />}>Remove</Act>
      </span>
    ),
  },
];

export function Licences() {
  const isPast = useContext(Then) !== undefined;
  const { data: status, error } = useQuery(getLicenceStatus, {}, { enabled: !isPast });
  const { data } = useQuery(listLicences, {});
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Licences</h1>
        <span className={page.acts}>
          <Act form={(close) => <AddRevocations onClose={close} />}>Add revocations</Act>
          <Act main form={(close) => <AddLicence licences={data?.licences ?? []} onClose={close} />}>
            Add licence
          </Act>
        </span>
      </header>
      {error && <Refusal error={error} />}
      {data && (
        <Sections>
          {isPast && <OnlyNow what="the combined licence status" />}
          {status &&
            (data.licences.length ? (
              <Together status={status} />
            ) : (
              <Empty>
                <b>{states[status.state]}</b>
              </Empty>
            ))}
          {status && status.state !== LicenceState.UNLICENSED && <Allowed status={status} />}
          {(isPast || data.licences.length > 0) && (
            <Section title="Installed licences">
              <Plain
                label="Licences"
                columns={columns}
                rows={data.licences}
                id={({ licence }) => licence}
                empty="No licences at this revision."
              />
            </Section>
          )}
        </Sections>
      )}
    </div>
  );
}

/** Shows the combined state of all licences, and the exceeded limits (the Attention items that name no licence). */
function Together({ status }: { status: GetLicenceStatusResponse }) {
  const needs = useQuery(AttentionService.method.getAttention, {}).data?.needs ?? [];
  const passed = needs.filter(({ subject }) => subject?.resource === Resource.LICENCE && !subject.name);
  return (
    <div>
      <p>{states[status.state]}</p>
      {passed.map(({ why }) => (
        <p key={why} role="alert">
          <State tone="warn">{capital(why)}</State>
        </p>
      ))}
    </div>
  );
}

const Allowed = ({ status }: { status: GetLicenceStatusResponse }) => (
  <Facts
    of={[
      ["Editions", status.editions.filter(Boolean).join(", ") || "None"],
      ["Features", status.features.join(", ") || (status.state === LicenceState.DEGRADED ? "None" : "All")],
      ["Limits", limits(status.limits) || "Unlimited"],
      ["Support until", status.supportUntil ? asDay(status.supportUntil) : "None"],
    ]}
  />
);
