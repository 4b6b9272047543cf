import { h } from "preact";

export interface Tab {
    title: string;
    href: string;
    isCurrent: boolean;
}

/** Links to the parts of a page. Each part has its own address. */
export function Tabs(props: { label: string; tabs: Tab[] }): JSX.Element {
    return (
        <nav class="tabs" aria-label={props.label}>
            {props.tabs.map((tab) => <a key={tab.href} href={tab.href} aria-current={tab.isCurrent ? "page" : undefined}>{tab.title}</a>)}
        </nav>
    );
}
