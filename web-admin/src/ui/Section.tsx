import type { ReactNode } from "react";
import css from "./Section.module.css";

/** A section of a page, with a heading and optional actions. */
export const Section = ({ title, act, children }: { title: string; act?: ReactNode; children: ReactNode }) => (
  <section className={css.section} aria-label={title}>
    <header>
      <h2>{title}</h2>
      {act}
    </header>
    {children}
  </section>
);

export const Sections = ({ children }: { children: ReactNode }) => <div className={css.sections}>{children}</div>;

/** A row of labelled values. */
export const Facts = ({ of }: { of: readonly (readonly [name: string, value: ReactNode])[] }) => (
  <dl className={css.facts}>
    {of.map(([name, value]) => (
      <div key={name}>
        <dt>{name}</dt>
        <dd>{value}</dd>
      </div>
    ))}
  </dl>
);
