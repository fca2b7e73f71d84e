import type { JsonObject } from "@bufbuild/protobuf";
import { useState } from "react";
import { useBillingCurrency } from "../../api/invoicePreview";
import { formatUnitPrice } from "../../format/money";
import { money, per } from "../../format/units";
import { QuantityField } from "../../ui/QuantityField";

type Props = { tenant: string; spec: JsonObject; onChange: (spec: JsonObject) => void };

/** The field for a policy's monthly budget. The server derives a byte rate from it; clearing the budget clears both. */
export function BudgetField({ tenant, spec, onChange }: Props) {
  const currency = useBillingCurrency(tenant);
  const unit = per(money(currency), "month");
  const [{ max_amount_per_month: was, max_bytes_per_second: bytes = null }] = useState(spec);
  const [text = was ? formatUnitPrice(BigInt(String(was)), currency) : "", setText] = useState<string>();
  const write = (text: string) => {
    setText(text);
    // An invalid amount makes the whole policy invalid, so that it cannot be submitted.
    const amount = text.trim() ? String(unit.parse(text) ?? "unreadable") : null;
    onChange({ ...spec, max_amount_per_month: amount, max_bytes_per_second: was || amount ? null : bytes });
  };
  return (
    <QuantityField
      label={currency ? `Monthly budget (${currency})` : "Monthly budget"}
      help="Maximum cost of the traces that this policy keeps. To stay within this budget, the policy lowers its sample rate. A backtest ignores this budget until you save the policy."
      unit={unit}
      placeholder="Unlimited"
      inputMode="decimal"
      value={text}
      onValueChange={write}
    />
  );
}
