import { Link } from "@tanstack/react-router";
import { tenantUsage as route } from "../../routes";
import { Sections } from "../../ui/Section";
import { Invoices } from "../accounts/Invoices";
import { Used } from "../accounts/Used";
import { Budgets } from "./Budgets";
import css from "./Limits.module.css";

/** Shows a tenant's monthly usage, budgets and invoices, with a link to its account. */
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
