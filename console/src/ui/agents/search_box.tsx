/** One box for the search and the filters of the agent list. After `key:`, it suggests values. */

import searchIcon from "bootstrap-icons/search.svg";
import { Component, h } from "preact";
import { readLabels } from "../../api/agent_choices";
import { type Chip, type Choice, chipsOf, matching, parseTyped, shownValue, withChips, withoutChip } from "../../lib/agents/chips";
import type { AgentFilter } from "../../lib/query";
import { count } from "../../lib/time";
import { Icon } from "../kit/icon";
import { value } from "../parts";

interface Props {
    text: string;
    filter: AgentFilter;
    choices: Choice[];
    hasAllLabels: boolean;
    change: (text: string, filter: AgentFilter) => void;
    /** Gets the keys that the box does not use. */
    pressed: (event: KeyboardEvent) => void;
}

interface State {
    /** Index of the suggestion that Enter takes. */
    active: number;
    /** Labels that the node found for the draft. */
    labels: Choice[] | null;
}

const SUGGESTIONS = 8;

/** Time without typing after which the node searches the labels. */
const LABEL_DELAY = 200;

export class SearchBox extends Component<Props, State> {
    state: State = { active: 0, labels: null };
    private timer: number | undefined;

    componentWillUnmount(): void {
        window.clearTimeout(this.timer);
    }

    private input(event: Event): void {
        const { filter, hasAllLabels, change } = this.props;
        const { chips, draft, rest } = parseTyped(value(event));
        change(rest, withChips(filter, chips));
        this.setState({ active: 0, labels: null });
        window.clearTimeout(this.timer);
        if (draft?.key !== "label" || hasAllLabels) return;
        this.timer = window.setTimeout(async () => {
            const found = await readLabels(draft.value).catch(() => null);
            if (found && rest === this.props.text) this.setState({ labels: found.choices });
        }, LABEL_DELAY);
    }

    /** If no choice fits, the draft itself is the suggestion: the choices may lack its value. */
    private suggestions(draft: Chip): Choice[] {
        const choices = (draft.key === "label" && this.state.labels) || this.props.choices.filter(({ key }) => key === draft.key);
        const found = matching(choices, draft.value, this.props.filter).slice(0, SUGGESTIONS);
        return found.length === 0 && draft.value ? [draft] : found;
    }

    private take(chip: Chip | undefined): void {
        const { text, filter, change } = this.props;
        change(parseTyped(text).search, withChips(filter, chip?.value ? [chip] : []));
        this.setState({ active: 0, labels: null });
    }

    private pressed(event: KeyboardEvent): void {
        if (event.isComposing) return;
        const { text, filter, change, pressed: passOn } = this.props;
        const { draft } = parseTyped(text);
        const last = chipsOf(filter).pop();
        if (event.key === "Backspace" && !event.repeat && text === "" && last) change("", withoutChip(filter, last));
        else if (draft) this.pressedInFilter(event, draft);
        else passOn(event);
    }

    private pressedInFilter(event: KeyboardEvent, draft: Chip): void {
        const suggestions = this.suggestions(draft);
        const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
        if (step) this.setState({ active: Math.max(0, Math.min(suggestions.length - 1, this.state.active + step)) });
        else if (event.key === "Enter" || (event.key === "Tab" && !event.shiftKey)) this.take(suggestions[this.state.active]);
        else if (event.key === "Escape") this.take(undefined);
        else return;
        event.preventDefault();
    }

    /** A filter in the box must apply before the user acts on the list. */
    private left(event: Event): void {
        const { draft } = parseTyped(this.props.text);
        if (draft && document.activeElement !== event.target) this.take(draft);
    }

    render(): JSX.Element {
        const { text, filter, change } = this.props;
        const { draft } = parseTyped(text);
        const chips = chipsOf(filter);
        const suggestions = draft ? this.suggestions(draft) : [];
        return (
            // biome-ignore lint/a11y/useSemanticElements: the oldest supported browsers do not know the element `search`
            <div class="search-box" role="search">
                <Icon svg={searchIcon} />
                <ul class="chips" aria-label="Filters">
                    {chips.map((chip) => (
                        <li key={`${chip.key}:${chip.value}`}>
                            <ChipText chip={chip} />
                            <button type="button" class="plain" aria-label={`Remove ${chip.key}:${shownValue(chip)}`} onClick={() => change(text, withoutChip(filter, chip))}>✕</button>
                        </li>
                    ))}
                </ul>
                <input
                    id="search"
                    type="text"
                    role="combobox"
                    placeholder={chips.length > 0 ? "" : "Search, or type a filter such as status:active"}
                    aria-label="Search agents"
                    aria-autocomplete="list"
                    aria-controls="suggestions"
                    aria-expanded={draft ? "true" : "false"}
                    aria-activedescendant={suggestions.length > 0 ? `suggestion-${this.state.active}` : undefined}
                    autocomplete="off"
                    autofocus
                    {...{ autocapitalize: "none", spellcheck: false }}
                    value={text}
                    onInput={(event) => this.input(event)}
                    onKeyDown={(event: KeyboardEvent) => this.pressed(event)}
                    onBlur={(event) => this.left(event)}
                />
                <button type="button" class="plain" hidden={!text && chips.length === 0} onClick={() => change("", {})}>Clear</button>
                {/* biome-ignore lint/a11y/noStaticElementInteractions: a click must leave the focus in the field */}
                <div class="suggestions" hidden={!draft} onMouseDown={(event) => event.preventDefault()}>
                    <div id="suggestions" role="listbox" aria-label="Suggestions">
                        {suggestions.map((choice, index) => (
                            // biome-ignore lint/a11y/useKeyWithClickEvents: the field has the focus, and handles the keys
                            <div key={choice.value} id={`suggestion-${index}`} role="option" tabIndex={-1} aria-selected={String(index === this.state.active)} onClick={() => this.take(choice)}>
                                <ChipText chip={choice} />
                                <span class="quiet">{choice.agents !== undefined ? count(choice.agents) : choice.key === "label" && !choice.value.includes("=") ? "any value" : ""}</span>
                            </div>
                        ))}
                    </div>
                    <p class="quiet">{draft ? advice(draft, suggestions.length > 0) : ""}</p>
                </div>
            </div>
        );
    }
}

function advice({ key }: Chip, hasSuggestions: boolean): string {
    if (key === "q") return "Type a query condition, such as lastKeepAlive>1d or version<4.12. Press Enter to apply it.";
    if (hasSuggestions) return "Press Enter to apply the filter.";
    return key === "label" ? "No more labels. Labels come from the <labels> section of an agent's configuration." : "No more values.";
}

export function ChipText({ chip }: { chip: Chip }): JSX.Element {
    return <span class="chip-text"><b>{chip.key}:</b>{shownValue(chip)}</span>;
}
