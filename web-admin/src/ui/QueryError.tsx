import css from "./QueryError.module.css";

/** Shows why a query failed. The server's message can point at a position, so it keeps its layout. */
export const QueryError = ({ error }: { error: Error | null }) =>
  error && (
    <p role="alert" className={css.error}>
      {error.message}
      {error.message.includes("exceeds the maximum allowed duration") &&
        "\nChoose a shorter time range, or raise the tenant's limit read.max_metrics_duration."}
    </p>
  );
