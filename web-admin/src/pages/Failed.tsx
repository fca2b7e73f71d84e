import type { ErrorComponentProps } from "@tanstack/react-router";
import { useEffect } from "react";
import { Away } from "../api/tempo";
import { Button } from "../ui/controls";
import page from "../ui/Page.module.css";
import { Refusal } from "../ui/Refusal";

const AGAIN = 3_000;

/** Shows an error in place of a page, inside the layout. If the server is unreachable, reloads when it is back. */
export function Failed({ error }: ErrorComponentProps) {
  useEffect(() => {
    if (!(error instanceof Away)) return;
    void again();
    const timer = setInterval(again, AGAIN);
    return () => clearInterval(timer);
  }, [error]);
  return (
    <>
      <Refusal error={error} />
      <div className={page.bar}>
        <Button onClick={again}>Try again</Button>
      </div>
    </>
  );
}

/**
 * Handles a failure to load a page's code. If the server responds, it has a newer build, and the rethrown error makes
 * the router reload the console. Otherwise throws `Away`, because a reload would leave a blank page.
 */
export async function missing(why: unknown): Promise<never> {
  throw (await answers()) ? why : new Away();
}

const again = async () => {
  if (await answers()) location.reload();
};

const answers = () =>
  fetch(location.href, { signal: AbortSignal.timeout(AGAIN) }).then(
    ({ ok }) => ok,
    () => false,
  );
