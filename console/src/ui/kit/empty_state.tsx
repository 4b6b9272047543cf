import { h } from "preact";
import type { Children } from "../parts";
import { Icon } from "./icon";

/** Stands where a list has no items. `text` says what to do, and the children are the actions for it. */
export function EmptyState(props: { icon: string; title: string; text: string } & Children): JSX.Element {
    return (
        <div class="empty-state">
            <Icon svg={props.icon} />
            <h2>{props.title}</h2>
            <p>{props.text}</p>
            <div class="actions">{props.children as JSX.Element[]}</div>
        </div>
    );
}
