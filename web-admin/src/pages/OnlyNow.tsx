import page from "../ui/Page.module.css";

/** In place of a part of a page that the log cannot tell at a revision. */
export const OnlyNow = ({ what }: { what: string }) => (
  <p className={page.faint}>Not available for past revisions: {what}.</p>
);
