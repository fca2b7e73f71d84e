import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Button } from "../../ui/controls";
import { SelectionError } from "../differences/SelectionError";
import { selectSlowestRequests } from "../differences/selections";
import type { TracesSearch } from "../traces/range";

/** Opens the comparison of the slowest requests that match `search` with the other requests. */
export function ExplainSlowButton({ search }: { search: TracesSearch }) {
  const navigate = useNavigate();
  const slowest = useMutation({ mutationFn: selectSlowestRequests });
  const explain = () =>
    slowest.mutate(search, {
      onSuccess: (selection) => navigate({ to: "/differences", search: { ...search, ...selection } }),
    });
  return (
    <>
      <Button aria-busy={slowest.isPending} onClick={explain}>
        Explain slow requests
      </Button>
      {slowest.error && <SelectionError error={slowest.error} search={search} />}
    </>
  );
}
