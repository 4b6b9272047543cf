import { h } from "preact";
import { names } from "../../api/security";
import { movedUp } from "../../lib/settings/links";
import { value } from "../parts";

interface Props {
    /** Name of the list, and of the field that adds to it. */
    label: string;
    add: string;
    choices: { id: number; name: string }[];
    chosen: number[];
    /** Whether later items override earlier ones. */
    isOrdered?: boolean;
    set: (chosen: number[]) => void;
}

/** Chooses objects to link, such as the roles of a user. */
export function LinkPicker({ label, add, choices, chosen, isOrdered, set }: Props): JSX.Element {
    const row = (name: string, index: number) => (
        <li key={name} class="beside">
            <span>{name}</span>
            <span class="actions">
                {isOrdered && index > 0 ? <button type="button" class="plain" aria-label={`Move ${name} up`} onClick={() => set(movedUp(chosen, index))}>Up</button> : null}
                <button type="button" class="plain" aria-label={`Remove ${name}`} onClick={() => set(chosen.filter((id) => id !== chosen[index]))}>Remove</button>
            </span>
        </li>
    );
    const choose = (event: Event) => {
        const choice = choices.find(({ name }) => name === value(event));
        if (choice) set([...chosen, choice.id]);
    };
    return (
        <fieldset class="field">
            <legend>{label}</legend>
            <ol class="list">{names(chosen, choices).map(row)}</ol>
            <select aria-label={add} value="" onChange={choose}>
                <option value="">{add}…</option>
                {choices.filter(({ id }) => !chosen.includes(id)).map(({ name }) => <option key={name} value={name}>{name}</option>)}
            </select>
            {isOrdered && chosen.length > 1 ? <small>Where they conflict, the last one wins.</small> : null}
        </fieldset>
    );
}
