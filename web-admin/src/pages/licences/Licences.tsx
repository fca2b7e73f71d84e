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
import { RevisionTimeContext } from "../../api/revisionTime";
import { formatCount } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { formatDate } from "../../format/time";
import { ActionButton } from "../../ui/ActionButton";
import { StatusBadge } from "../../ui/controls";
import { EmptyState, Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { KeyValueList, Section, SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { NoHistoryNotice } from "../NoHistoryNotice";
import { AddLicenceForm, AddRevocationsForm, RemoveLicenceForm } from "./LicenceForms";
import { combinedStateMessages, licenceStateLabels } from "./labels";

const { getLicenceStatus, listLicences } = LicenceService.method;
const formatLimits = (of: Record<string, bigint>) =>
  Object.entries(of)
    .map(([name, max]) => `${formatCount(max)} ${name}`)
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
      claims && [claims.edition, ...claims.features, formatLimits(claims.limits)].filter(Boolean).join(", "),
  },
  { name: "Starts", width: "112px", cell: ({ claims }) => claims && formatDate(claims.notBefore) },
  { name: "Expires", width: "112px", cell: ({ claims }) => claims && formatDate(claims.expires) },
  {
    name: "State",
    width: "200px",
    cell: ({ standing }) => {
      const [text, tone] = licenceStateLabels[standing];
      return <StatusBadge {...(tone && { tone })}>{text}</StatusBadge>;
    },
  },
  {
    name: "(Actions)",
    width: "80px",
    number: true,
    cell: (licence) => (
      <span className={page.offer}>
        <ActionButton form={(close) => <RemoveLicenceForm licence={licence} onClose={close} />}>Remove</ActionButton>
      </span>
    ),
  },
];

export function LicencesPage() {
  const isPast = useContext(RevisionTimeContext) !== undefined;
  const { data: status, error } = useQuery(getLicenceStatus, {}, { enabled: !isPast });
  const { data } = useQuery(listLicences, {});
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Licences</h1>
        <span className={page.acts}>
          <ActionButton form={(close) => <AddRevocationsForm onClose={close} />}>Add revocations</ActionButton>
          <ActionButton main form={(close) => <AddLicenceForm licences={data?.licences ?? []} onClose={close} />}>
            Add licence
          </ActionButton>
        </span>
      </header>
      {error ? <ErrorMessage error={error} /> : !data && <Loading />}
      {data && (
        <SectionList>
          {isPast && <NoHistoryNotice what="the combined licence status" />}
          {status &&
            (data.licences.length ? (
              <CombinedLicenceStatus status={status} />
            ) : (
              <EmptyState>
                <b>{combinedStateMessages[status.state]}</b>
              </EmptyState>
            ))}
          {status && status.state !== LicenceState.UNLICENSED && <LicenceEntitlements status={status} />}
          {(isPast || data.licences.length > 0) && (
            <Section title="Installed licences">
              <SimpleTable
                label="Licences"
                columns={columns}
                rows={data.licences}
                id={({ licence }) => licence}
                empty="No licences at this revision."
              />
            </Section>
          )}
        </SectionList>
      )}
    </div>
  );
}

/** Shows the combined state of all licences, and the exceeded limits (the Attention items that name no licence). */
function CombinedLicenceStatus({ status }: { status: GetLicenceStatusResponse }) {
  const needs = useQuery(AttentionService.method.getAttention, {}).data?.needs ?? [];
  const exceeded = needs.filter(({ subject }) => subject?.resource === Resource.LICENCE && !subject.name);
  return (
    <div>
      <p>{combinedStateMessages[status.state]}</p>
      {exceeded.map(({ why }) => (
        <p key={why} role="alert">
          <StatusBadge tone="warn">{capitalize(why)}</StatusBadge>
        </p>
      ))}
    </div>
  );
}

const LicenceEntitlements = ({ status }: { status: GetLicenceStatusResponse }) => (
  <KeyValueList
    of={[
      ["Editions", status.editions.filter(Boolean).join(", ") || "None"],
      ["Features", status.features.join(", ") || (status.state === LicenceState.DEGRADED ? "None" : "All")],
      ["Limits", formatLimits(status.limits) || "Unlimited"],
      ["Support until", status.supportUntil ? formatDate(status.supportUntil) : "None"],
    ]}
  />
);
