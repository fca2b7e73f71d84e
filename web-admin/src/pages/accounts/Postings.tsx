import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { type Account, LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { EntryCause, type Posting } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { Then } from "../../api/then";
import { money } from "../../format/money";
import { asDay } from "../../format/time";
import { Act } from "../../ui/Act";
import { Id } from "../../ui/controls";
import { Plain } from "../../ui/Plain";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { OnlyNow } from "../OnlyNow";
import { Adjust, Correct } from "./Book";
import { accounts, causes } from "./words";

const entryOf = ({ what }: Posting) => (what.case === "entry" ? what.value : undefined);
const hex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");

export function Postings({ account }: { account: Account }) {
  const isPast = useContext(Then) !== undefined;
  const { data } = useQuery(LedgerService.method.listPostings, { tenant: account.tenant }, { enabled: !isPast });
  if (isPast) return <OnlyNow what="ledger postings" />;
  if (!data) return null;
  const columns: readonly Column<Posting>[] = [
    { name: "No.", width: "48px", cell: ({ number }) => String(number) },
    {
      name: "Date",
      width: "128px",
      cell: ({ at, hash }) => (
        <>
          {asDay(at)}
          <small title="Hash of this entry in the ledger's hash chain">
            <Id short>{hex(hash)}</Id>
          </small>
        </>
      ),
    },
    {
      name: "Description",
      width: "auto",
      cell: (posting) => {
        const entry = entryOf(posting);
        return (
          entry && (
            <>
              {causes[entry.cause]}
              <small>{entry.memo}</small>
            </>
          )
        );
      },
    },
    { name: "Account", width: "148px", cell: (posting) => <Sides posting={posting} of="account" /> },
    { name: "Debit", width: "116px", number: true, cell: (posting) => <Sides posting={posting} of="debit" /> },
    { name: "Credit", width: "116px", number: true, cell: (posting) => <Sides posting={posting} of="credit" /> },
    {
      name: "(Actions)",
      width: "80px",
      number: true,
      cell: (posting) =>
        entryOf(posting)?.cause === EntryCause.ADJUSTED && (
          <Act form={(close) => <Correct account={account} posting={posting} onClose={close} />}>Correct</Act>
        ),
    },
  ];
  return (
    <Section
      title="Postings"
      act={<Act form={(close) => <Adjust account={account} onClose={close} />}>Post adjustment</Act>}
    >
      <Plain
        label="Postings"
        columns={columns}
        rows={data.postings.toReversed()}
        id={({ number }) => String(number)}
        empty="No postings yet."
      />
    </Section>
  );
}

function Sides({ posting, of }: { posting: Posting; of: "account" | "debit" | "credit" }) {
  const text = (line: { account: number; sku: string; currency: string; amount: bigint }) => {
    if (of === "account") return `${accounts[line.account as keyof typeof accounts]}${line.sku && `, ${line.sku}`}`;
    if (of === "debit") return line.amount > 0n ? money(line.amount, line.currency) : "\u00a0";
    return line.amount < 0n ? money(-line.amount, line.currency) : "\u00a0";
  };
  return entryOf(posting)?.lines.map((line) => (
    <div key={`${line.account} ${line.sku} ${line.currency} ${line.amount}`}>{text(line)}</div>
  ));
}
