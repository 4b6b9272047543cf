/** What differs between two versions of a file. */

import { Component, h } from "preact";
import type { Content } from "../../lib/editor/content";
import { type DiffLine, diff, parseUnified } from "../../lib/editor/diff";
import { bytes, plural } from "../../lib/time";

/** Lines that are shown at first, and with each click on the button below them. */
const STEP = 500;

const SIGNS = { same: "", added: "+", removed: "−" };

/** Both texts, or the diff that a node has made of them. */
interface Props {
    before?: string;
    after?: string;
    unified?: string;
}

export class DiffView extends Component<Props, { limit: number }> {
    state = { limit: STEP };

    shouldComponentUpdate({ before, after, unified }: Props, { limit }: { limit: number }): boolean {
        return before !== this.props.before || after !== this.props.after || unified !== this.props.unified || limit !== this.state.limit;
    }

    render(): JSX.Element {
        const { before = "", after = "", unified } = this.props;
        const { hunks, added, removed } = unified === undefined ? diff(before, after) : parseUnified(unified);
        // In place of the diff of a large or binary file, a node writes a note.
        if (hunks.length === 0) return <p class="quiet">{unified || "No differences."}</p>;
        const { limit } = this.state;
        const lines = hunks.flatMap((hunk, index): (DiffLine | null)[] => (index === 0 ? hunk : [null, ...hunk]));
        return (
            <div class="diff">
                <p>{plural(added, "line")} added, {plural(removed, "line")} removed</p>
                {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keys can scroll it only if it takes the focus */}
                <section tabIndex={0} aria-label="Changed lines">
                    {lines.slice(0, limit).map(row)}
                    {lines.length > limit
                        ? <button type="button" class="plain" onClick={() => this.setState({ limit: limit + STEP })}>Show more ({plural(lines.length - limit, "line")} left)</button>
                        : null}
                </section>
            </div>
        );
    }
}

/** `null` stands for the unchanged lines between two changes. */
function row(line: DiffLine | null): JSX.Element {
    if (!line) return <div class="gap">⋯</div>;
    return (
        <div class={line.kind}>
            <span aria-hidden="true">{line.before}</span>
            <span aria-hidden="true">{line.after}</span>
            <b>{SIGNS[line.kind]}</b>
            <code>{line.text}</code>
        </div>
    );
}

/** Compares two versions of a file, also if one of them is no text. */
export function ContentDiff({ before, after }: { before: Content; after: Content }): JSX.Element {
    if (before.text === null || after.text === null) {
        return <p>The file is binary or too large to diff. Its size goes from {bytes(before.bytes.length)} to {bytes(after.bytes.length)}.</p>;
    }
    const changesEnds = before.text !== "" && (before.lineEnd !== after.lineEnd || before.hasMixedLineEnds) && !after.hasMixedLineEnds;
    return (
        <div>
            <DiffView before={before.text} after={after.text} />
            {changesEnds ? <p class="quiet">Line endings will be converted to {after.lineEnd === "\n" ? "LF" : "CRLF"}.</p> : null}
        </div>
    );
}
