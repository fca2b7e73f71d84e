import css from "./Name.module.css";
import { splitName } from "./splitName";

/** Shows a name on one line. If it does not fit, it loses its middle, because names often differ only at the end. */
export function Name({ children }: { children: string }) {
  const [start, end] = splitName(children);
  return (
    <span className={css.name} title={children}>
      <span className={css.start}>{start}</span>
      {end && <span className={css.end}>{end}</span>}
    </span>
  );
}

/** Shows a service and the name of one of its spans on one line. */
export const OperationName = ({ service, name }: { service: string; name: string }) => (
  <span className={css.operation}>
    <b>
      <Name>{service}</Name>
    </b>{" "}
    <Name>{name}</Name>
  </span>
);
