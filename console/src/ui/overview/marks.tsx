/** Rollouts, failovers and outages: as pins above the charts, and as a list. */

import failed from "bootstrap-icons/lightning-charge-fill.svg";
import paused from "bootstrap-icons/pause-circle-fill.svg";
import send from "bootstrap-icons/send-fill.svg";
import stopped from "bootstrap-icons/stop-circle.svg";
import { h } from "preact";
import type { HistoryMark } from "../../api/schema";
import { link } from "../../lib/route";
import { duration, local } from "../../lib/time";
import { Icon } from "../kit/icon";
import { Time } from "../parts";
import { MARGINS, MARK_COLOURS } from "./chart";

const ICONS: Record<HistoryMark["kind"], string> = { rollout: send, failover: failed, node_stop: stopped, outage: paused };

/** Number of marks that the list shows before the others are unfolded. */
const SHOWN = 4;

function target(mark: HistoryMark): string | undefined {
    if (mark.kind !== "rollout") return link(["cluster"]);
    return mark.command ? link(["commands", String(mark.command)]) : undefined;
}

function text({ detail, at, until }: HistoryMark): string {
    return until ? `${detail} for ${duration(Date.parse(until) - Date.parse(at))}` : detail;
}

function symbol({ kind }: HistoryMark): JSX.Element {
    return <span class="symbol" style={{ color: `var(--${MARK_COLOURS[kind] ?? "idle"})` }}><Icon svg={ICONS[kind] ?? stopped} /></span>;
}

/** Keyboards and screen readers use the list instead. */
export function MarkPins(props: { marks: HistoryMark[]; start: number; end: number }): JSX.Element {
    const { marks, start, end } = props;
    const pin = (mark: HistoryMark) => {
        const left = `${(100 * Math.max(0, Date.parse(mark.at) - start)) / (end - start)}%`;
        return <a href={target(mark)} tabIndex={-1} title={`${local(mark.at)}: ${text(mark)}`} style={{ left }}>{symbol(mark)}</a>;
    };
    return <div class="pins" aria-hidden="true" style={{ marginLeft: `${MARGINS.left}px`, marginRight: `${MARGINS.right}px` }}>{marks.map(pin)}</div>;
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
