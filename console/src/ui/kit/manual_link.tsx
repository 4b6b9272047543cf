/** Links to the manual. */

import { h } from "preact";
import { connection } from "../../api/nodes";
import { splitAtPages } from "../../lib/manual";
import type { Children } from "../parts";

/** `page` is a path in the repository. The link leads to the node in use, because the node that served the console may have failed. */
export function ManualLink({ page, children }: { page: string } & Children): JSX.Element {
    return <a href={`${connection.value.node}/manual/${page}`} target="_blank" rel="noopener">{children as JSX.Element[]}</a>;
}

/** Returns a text of a node, with a link for each page of the manual that it names. */
export function withManualLinks(text: string): (JSX.Element | string)[] {
    return splitAtPages(text).map((part, index) => (index % 2 === 1 ? <ManualLink page={part}>{part}</ManualLink> : part));
}
