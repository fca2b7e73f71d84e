import { Link } from "@tanstack/react-router";
import { tenantUsage as route } from "../../routes";
import { Sections } from "../../ui/Section";
import { Invoices } from "../accounts/Invoices";
import { Used } from "../accounts/Used";
import { Budgets } from "./Budgets";
import css from "./Limits.module.css";

/** What a tenant used and what it was billed, month by month. Its account has the rest. */
export function Usage() {
  const { tenant } = route.useParams();
  return (
    <Sections>
      <Used tenant={tenant} />
      <Budgets tenant={tenant} />
      <Invoices tenant={tenant} />
      <p className={css.link}>
        <Link to="/accounts/$tenant" params={{ tenant }}>
          Balance, terms and credits
        </Link>
      </p>
    </Sections>
  );
}
