import { ConnectError } from "@connectrpc/connect";
import page from "./Page.module.css";
import { Prose } from "./Prose";

/** Shows the error message of a failed request. */
export const Refusal = ({ error }: { error: unknown }) => (
  <p role="alert" className={page.refusal}>
    <Prose>{ConnectError.from(error).rawMessage}</Prose>
  </p>
);
