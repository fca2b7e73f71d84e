import { useState } from "react";
import { IconButton } from "../../ui/controls";
import { copyToClipboard } from "../../ui/copy";

/** Copies a link to a page of the console. `path` returns its path and query at the time of the click. */
export function CopyLinkButton({ label, path }: { label: string; path: () => string }) {
  const [isCopied, setCopied] = useState(false);
  const copyLink = async () => {
    await copyToClipboard(location.origin + path());
    setCopied(true);
  };
  return (
    <>
      <IconButton label={label} icon={isCopied ? "check" : "link"} onClick={copyLink} />
      <span className="unseen" aria-live="polite">
        {isCopied && "Link copied"}
      </span>
    </>
  );
}
