/** A modal dialog. The browser keeps the focus in it, begins at the field with `autofocus`, and closes it with Escape. */

import cross from "bootstrap-icons/x-lg.svg";
import { Component, h } from "preact";
import { restoreFocus } from "./focus";
import { Icon } from "./kit/icon";

interface Props {
    title: string;
    class?: string;
    /** Closes the dialog. Without it, the dialog hides the page and stays. */
    close?: () => void;
    children?: JSX.Element | JSX.Element[];
}

/** The key that opened the dialog must not confirm it, if the user holds it down. */
function refuseHeldKey(event: KeyboardEvent): void {
    if (event.repeat && event.key === "Enter") event.preventDefault();
}

export class Dialog extends Component<Props, {}> {
    private element: HTMLDialogElement | undefined;
    private readonly opener = document.activeElement;

    componentDidMount(): void {
        // Preact may reuse the element of a former dialog.
        this.element?.close();
        this.element?.showModal();
    }

    componentWillUnmount(): void {
        this.element?.close();
        // Preact may have detached the element already, and then the browser does not restore the focus.
        queueMicrotask(() => restoreFocus(this.opener));
    }

    render(): JSX.Element {
        const { title, close, children } = this.props;
        const hold = (element?: Element) => {
            this.element = element as HTMLDialogElement | undefined;
        };
        const cancel = (event: Event) => {
            event.preventDefault();
            close?.();
        };
        return (
            <dialog class={close ? this.props.class ?? "" : "lock"} ref={hold} onCancel={cancel} onKeyDown={refuseHeldKey} aria-label={title}>
                <header>
                    <h2>{title}</h2>
                    {close ? <button type="button" class="plain" aria-label="Close" onClick={close}><Icon svg={cross} /></button> : null}
                </header>
                {children as JSX.Element[]}
            </dialog>
        );
    }
}
