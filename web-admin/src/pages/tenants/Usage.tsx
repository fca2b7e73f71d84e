import { Link } from "@tanstack/react-router";
import { useContext } from "react";
import { RevisionTimeContext } from "../../api/revisionTime";
import { tenantUsage as route } from "../../routes";
import { SectionList } from "../../ui/Section";
import { InvoicesSection } from "../accounts/Invoices";
import { MonthlyUsageSection } from "../accounts/MonthlyUsage";
import { VolumeSections } from "../volume/Volume";
import { BudgetsSection } from "./Budgets";
import css from "./Limits.module.css";

/** Shows a tenant's usage, budgets and invoices, with a link to its account. */
export function TenantUsageTab() {
  const { tenant } = route.useParams();
  const isPresent = useContext(RevisionTimeContext) === undefined;
  return (
    <SectionList>
      {isPresent && <VolumeSections tenant={tenant} />}
      <MonthlyUsageSection tenant={tenant} />
      <BudgetsSection tenant={tenant} />
      <InvoicesSection tenant={tenant} />
      <p className={css.link}>
        <Link to="/accounts/$tenant" params={{ tenant }}>
          Balance, terms and credits
        </Link>
      </p>
    </SectionList>
  );
}
