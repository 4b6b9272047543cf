import { h } from "preact";
import type { Children } from "../parts";

interface Props extends Children {
    title: string;
    /** Stands beside the title: a count or a badge. */
    detail?: string | JSX.Element | null;
    /** One sentence under the title that says what the page is for. */
    about?: string;
    /** The page above this one. */
    parent?: { title: string; href: string };
}

/** The top of a page. Its children are the actions. */
export function PageHeader(props: Props): JSX.Element {
    const { title, detail, about, parent, children } = props;
    return (
        <header class="head">
            {parent ? <p class="parent"><a href={parent.href}>{parent.title}</a> /</p> : null}
            <h1>{title}</h1>
            <p class="total">{detail ?? null}</p>
            <div class="actions">{children as JSX.Element[]}</div>
            {about ? <p class="about">{about}</p> : null}
        </header>
    );
}
