import { Button } from "../ui/controls";
import { Dialog } from "../ui/Dialog";
import css from "./Keys.module.css";
import { letters } from "./useKeys";

const keys: readonly (readonly [keys: string, what: string])[] = [
  ["Ctrl K", "Go to a page, a tenant or a trace"],
  ...Object.entries(letters).map(([letter, [, name]]) => [`g ${letter}`, name] as const),
  ["/", "Filter of the page"],
  ["j k", "Down and up in a list"],
  ["Enter", "Open"],
  ["x Space", "Leave an invoice out, or take it in again"],
  ["Esc", "Close"],
  ["e", "In a trace: next error"],
  ["← →", "In a trace: fold and unfold"],
  ["z", "In a trace: the span from edge to edge"],
];

/** All keys there are. None changes data. */
export const Keys = ({ onClose }: { onClose: () => void }) => (
  <Dialog label="Keys" onClose={onClose} onSubmit={onClose}>
    <h2>Keys</h2>
    <dl className={css.keys}>
      {keys.map(([key, what]) => (
        <div key={key}>
          <dt>
            {key.split(" ").map((one) => (
              <kbd key={one}>{one}</kbd>
            ))}
          </dt>
          <dd>{what}</dd>
        </div>
      ))}
    </dl>
    <footer>
      <Button type="submit">Close</Button>
    </footer>
  </Dialog>
);
