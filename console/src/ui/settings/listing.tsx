import { Component, h } from "preact";
import { plural } from "../../lib/time";
import { Table, value } from "../parts";

interface Props<T> {
    /** What the items are, in the plural: `roles`. */
    label: string;
    head: string[];
    items: T[];
    /** Returns the text in which the search looks. */
    text: (item: T) => string;
    row: (item: T) => JSX.Element;
    empty: string | JSX.Element;
}

/** Items above which a search field appears. */
const FEW = 10;

/** Rows on the page. The search finds the others. */
const SHOWN = 200;

/** A table of items that the page has read completely. */
export class Listing<T> extends Component<Props<T>, { search: string }> {
    state = { search: "" };

    render(): JSX.Element {
        const { label, head, items, text, row, empty } = this.props;
        const { search } = this.state;
        const wanted = search.trim().toLowerCase();
        const found = items.filter((item) => text(item).toLowerCase().includes(wanted));
        return (
            <div class="listing">
                {items.length > FEW || search
                    ? <div class="filters">
                        <input id="search" type="search" placeholder={`Search ${label}`} aria-label={`Search ${label}`} value={search} onInput={(event) => this.setState({ search: value(event) })} />
                    </div>
                    : null}
                <Table label={label} head={head} rows={found.slice(0, SHOWN).map(row)} empty={items.length > 0 ? `No matching ${label}.` : empty} />
                {found.length > SHOWN ? <p class="quiet">{plural(found.length - SHOWN, "more row")} not shown. Search to narrow the list.</p> : null}
            </div>
        );
    }
}
