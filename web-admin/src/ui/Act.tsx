import { type ButtonHTMLAttributes, createContext, type ReactNode, useContext, useState } from "react";
import { createPortal } from "react-dom";
import { Button } from "./controls";

/** Why what takes a right cannot be changed here, if it cannot; without one, what the page is about. */
export const Closed = createContext<(right?: string) => string | undefined>(() => undefined);

type Props = Omit<ButtonHTMLAttributes<HTMLButtonElement>, "form"> & {
  main?: boolean;
  /** The right that it takes, where that is not the one of its page. */
  needs?: string;
  /** What it opens: mostly a `Change`. */
  form: (close: () => void) => ReactNode;
};

/** A button that opens a form to change something. Where nothing can be changed it is disabled and says why. */
export function Act({ form, needs, disabled, title, ...rest }: Props) {
  const [open, turn] = useState(false);
  const why = useContext(Closed)(needs);
  return (
    <>
      <Button {...rest} disabled={disabled || why !== undefined} title={why ?? title} onClick={() => turn(true)} />
      {open &&
        createPortal(
          form(() => turn(false)),
          document.body,
        )}
    </>
  );
}
