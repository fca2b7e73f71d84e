import { type ButtonHTMLAttributes, createContext, type ReactNode, useContext, useState } from "react";
import { createPortal } from "react-dom";
import { Button } from "./controls";

/** Provides a function that returns why a change is not allowed, or undefined. `right` defaults to that of the page. */
export const Closed = createContext<(right?: string) => string | undefined>(() => undefined);

type Props = Omit<ButtonHTMLAttributes<HTMLButtonElement>, "form"> & {
  main?: boolean;
  /** The required permission, if it differs from that of the page. */
  needs?: string;
  /** Renders the form that the button opens, usually a `Change`. */
  form: (close: () => void) => ReactNode;
};

/** A button that opens a form for a change. If the change is not allowed, it is disabled and its tooltip says why. */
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
