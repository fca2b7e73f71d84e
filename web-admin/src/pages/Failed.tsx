import type { ErrorComponentProps } from "@tanstack/react-router";
import { useEffect } from "react";
import { Away } from "../api/tempo";
import { Button } from "../ui/controls";
import page from "../ui/Page.module.css";
import { Refusal } from "../ui/Refusal";

const AGAIN = 3_000;

/** Instead of a page that cannot be shown; what is around it stays. One that only wants a server comes as soon as there is one. */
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
 * Why the code of a page did not come. A server that answers has newer pages, and the router loads the console anew; without one,
 * that would leave nothing of it.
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
