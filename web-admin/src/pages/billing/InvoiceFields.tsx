import { FormField, TextField } from "../../ui/Dialog";

type FieldProps = { help: string; value: string; onValueChange: (text: string) => void };

/** A field for the name and address of an invoice's issuer or recipient. */
export const AddressField = ({ label, help, value, onValueChange }: FieldProps & { label: string }) => (
  <FormField label={label} help={help}>
    <textarea rows={3} value={value} onChange={(event) => onValueChange(event.target.value)} />
  </FormField>
);

/** Returns the `paymentDays` of a request: nothing for empty text, and undefined for invalid text. */
export function parsePaymentDays(text: string): { paymentDays?: number } | undefined {
  if (text.trim() === "") return {};
  return /^\s*\d{1,4}\s*$/.test(text) ? { paymentDays: Number(text) } : undefined;
}

export const PaymentDaysField = (props: FieldProps) => (
  <TextField
    {...props}
    label="Days until an invoice is due"
    inputMode="numeric"
    errorMessage={parsePaymentDays(props.value) ? undefined : "Enter a whole number of days, such as 30."}
  />
);
