/** Rollouts, failovers and outages: as pins above the charts, and as a list. */

import failed from "bootstrap-icons/lightning-charge-fill.svg";
import paused from "bootstrap-icons/pause-circle-fill.svg";
import send from "bootstrap-icons/send-fill.svg";
import stopped from "bootstrap-icons/stop-circle.svg";
import { Component, h } from "preact";
import type { HistoryMark } from "../../api/schema";
import { link } from "../../lib/route";
import { duration, local } from "../../lib/time";
import { Icon } from "../kit/icon";
import { Time } from "../parts";
import { MARGINS, MARK_COLOURS } from "./chart";
import { clusters } from "./series";

/** The most serious kind comes first. */
const KINDS = [
    { kind: "outage", label: "No leader (shaded band)", icon: paused },
    { kind: "failover", label: "Node failure", icon: failed },
    { kind: "node_stop", label: "Node stopped", icon: stopped },
    { kind: "rollout", label: "Rollout", icon: send },
] as const;

/** Width of a pin with its count, in pixels. */
const PIN_WIDTH = 48;

/** Number of marks that the list shows before the others are unfolded. */
const SHOWN = 4;

function target(mark: HistoryMark): string | undefined {
    if (mark.kind !== "rollout") return link(["cluster"]);
    return mark.command ? link(["commands", String(mark.command)]) : undefined;
}

function text({ detail, at, until }: HistoryMark): string {
    return until ? `${detail} for ${duration(Date.parse(until) - Date.parse(at))}` : detail;
}

const kindsOf = (marks: Pick<HistoryMark, "kind">[]) => KINDS.filter(({ kind }) => marks.some((mark) => mark.kind === kind));

/** Returns the symbol of the most serious of these marks. */
function symbol(...marks: Pick<HistoryMark, "kind">[]): JSX.Element {
    const { kind, icon } = kindsOf(marks)[0] ?? { kind: "node_stop", icon: stopped };
    return <span class={`symbol ${kind}`} style={{ color: `var(--${MARK_COLOURS[kind]})` }}><Icon svg={icon} /></span>;
}

export function MarkLegend({ marks }: { marks: HistoryMark[] }): JSX.Element {
    return <p class="legend" aria-hidden="true">{kindsOf(marks).map((entry) => <span>{symbol(entry)} {entry.label}</span>)}</p>;
}

/** Marks that would overlap share one pin, which counts the others. Keyboards and screen readers use the list instead. */
export class MarkPins extends Component<{ marks: HistoryMark[]; start: number; end: number }, object> {
    private readonly resizes = new ResizeObserver(() => this.forceUpdate());

    componentDidMount(): void {
        if (this.base) this.resizes.observe(this.base);
    }

    componentWillUnmount(): void {
        this.resizes.disconnect();
    }

    render(): JSX.Element {
        const { marks, start, end } = this.props;
        const share = (mark: HistoryMark) => Math.max(0, Date.parse(mark.at) - start) / (end - start);
        const pins = clusters(marks, share, PIN_WIDTH / (this.base?.clientWidth || 1)).map((group) => {
            const title = group.map((mark) => `${local(mark.at)}: ${text(mark)}`).join("\n");
            const href = new Set(group.map(target)).size === 1 ? target(group[0]) : undefined;
            return <a href={href} tabIndex={-1} title={title} style={{ left: `${100 * share(group[0])}%` }}>{symbol(...group)}{group.length > 1 ? `+${group.length - 1}` : ""}</a>;
        });
        return <div class="pins" aria-hidden="true" style={{ marginLeft: `${MARGINS.left}px`, marginRight: `${MARGINS.right}px` }}>{pins}</div>;
    }
}

export function MarkList(props: { marks: HistoryMark[] }): JSX.Element {
    const items = [...props.marks].reverse().map((mark) => (
        <li>
            {symbol(mark)}
            {target(mark) ? <a href={target(mark)}>{text(mark)}</a> : <span>{text(mark)}</span>}
            <span class="quiet"><Time at={mark.at} /></span>
        </li>
    ));
    if (items.length === 0) return <p class="quiet">No rollouts or failovers in this period.</p>;
    return (
        <div>
            <ul class="marks" aria-label="Rollouts and failovers">{items.slice(0, SHOWN)}</ul>
            {items.length > SHOWN ? <details><summary>{items.length - SHOWN} earlier</summary><ul class="marks">{items.slice(SHOWN)}</ul></details> : null}
        </div>
    );
}
