import { Button } from "../ui/controls";
import { Dialog } from "../ui/Dialog";
import css from "./Keys.module.css";
import { letters } from "./useKeys";

const keys: readonly (readonly [keys: string, what: string])[] = [
  ["Ctrl K", "Find a trace ID or any value, or go to a page or a tenant"],
  ...Object.entries(letters).map(([letter, [, name]]) => [`g ${letter}`, name] as const),
  ["/", "Focus the search field"],
  ["j k", "Move down or up in a list"],
  ["Enter", "Open the selected row"],
  ["x Space", "Include or exclude a draft invoice"],
  ["Esc", "Close"],
  ["/ Enter", "In a trace: find, then go to the next match"],
  ["e", "In a trace: next error"],
  ["← →", "In a trace: collapse or expand a span"],
  ["z", "In a trace: zoom to the selected span"],
];

/** The dialog that lists all keyboard shortcuts. No shortcut changes data. */
export const Keys = ({ onClose }: { onClose: () => void }) => (
  <Dialog label="Keyboard shortcuts" onClose={onClose} onSubmit={onClose}>
    <h2>Keyboard shortcuts</h2>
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
