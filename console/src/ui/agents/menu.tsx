import { Component, h } from "preact";
import type { Children } from "../parts";

/** A button that opens a box. Escape closes it, and so does a click outside or on an element with the class `item`. */
export class Menu extends Component<{ title: string } & Children, object> {
    private readonly dismiss = (event: Event) => {
        const menu = this.base as HTMLDetailsElement;
        if (!menu.open) return;
        if (event instanceof KeyboardEvent) {
            if (event.key !== "Escape") return;
            menu.querySelector("summary")?.focus();
        } else if (event.composedPath().includes(menu) && !(event.target as Element).closest(".item")) return;
        menu.open = false;
    };

    componentDidMount(): void {
        for (const type of ["click", "keydown"]) document.addEventListener(type, this.dismiss);
    }

    componentWillUnmount(): void {
        for (const type of ["click", "keydown"]) document.removeEventListener(type, this.dismiss);
    }

    render(): JSX.Element {
        return (
            <details class="menu" data-title={this.props.title}>
                <summary>{this.props.title}</summary>
                <div>{this.props.children as JSX.Element[]}</div>
            </details>
        );
    }
}
