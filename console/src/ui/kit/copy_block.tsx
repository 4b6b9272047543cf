import clipboard from "bootstrap-icons/clipboard.svg";
import { h } from "preact";
import { notify } from "../notices";
import { Icon } from "./icon";

/** A command or a secret with a button that copies it. `label` names it: "command", "token". */
export function CopyBlock(props: { text: string; label: string }): JSX.Element {
    const { text, label } = props;
    const copy = async (event: Event) => {
        const button = event.currentTarget as HTMLElement;
        try {
            await navigator.clipboard.writeText(text);
            button.dataset.copied = "true";
            notify(`Copied the ${label}.`);
        } catch {
            // Browsers refuse the clipboard to pages without TLS.
            window.getSelection()?.selectAllChildren(button.previousElementSibling ?? button);
            notify(`Your browser blocked clipboard access. The ${label} is selected: press Ctrl-C.`);
        }
    };
    return (
        <div class="copy-block">
            {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keys can scroll it only if it takes the focus */}
            <pre tabIndex={0}>{text}</pre>
            <button key={text} type="button" aria-label={`Copy the ${label}`} onClick={copy}><Icon svg={clipboard} />Copy</button>
        </div>
    );
}
