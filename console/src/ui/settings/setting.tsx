import { h } from "preact";
import type { Children } from "../parts";

/** One setting in a panel: its name and value, what it means, and the buttons that change it. */
export function Setting(props: { title: string; text: string } & Children): JSX.Element {
    return (
        <div class="setting">
            <div><h3>{props.title}</h3><p class="quiet">{props.text}</p></div>
            <div class="actions">{props.children as JSX.Element[]}</div>
        </div>
    );
}
