/**
 * The drafts of this tab. Files may contain secrets, so drafts are in `sessionStorage` like the token: they survive a
 * reload, and end with the tab.
 */

import { h } from "preact";
import { session } from "../../api/session";
import { Drafts } from "../../lib/editor/drafts";
import { Badge } from "../parts";

export const drafts = new Drafts(sessionStorage);

window.addEventListener("beforeunload", (event) => {
    if (drafts.isAtRisk) event.preventDefault();
});

/** `name` is that of an `EditableFile`. */
export function draftKey(name: string): string {
    return `muster-draft ${session.value?.user ?? ""} ${name}`;
}

/** Marks a file with a draft in a list. */
export function DraftMark({ name }: { name: string }): JSX.Element | null {
    return drafts.has(draftKey(name)) ? <Badge state="draft" tone="warn" /> : null;
}
