import { capital } from "../../../format/text";
import { Prose } from "../../../ui/Prose";
import css from "../Search.module.css";

/** Shows the server's remarks on a result, such as why it is partial. Repeated remarks appear once. */
export const Notes = ({ notes }: { notes: (string | false | undefined)[] }) =>
  [...new Set(notes)].map(
    (note) =>
      note && (
        <p key={note} className={css.remark} role="status">
          <Prose>{capital(note)}</Prose>
        </p>
      ),
  );
